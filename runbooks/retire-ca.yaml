title: Stop trusting the unused CAs of ${{ cluster.name }}
description: |
  Removes unused CAs from the trust bundles. A CA is in use if it issued an etcd certificate on any
  host, or one of the given client certificates. etcd reads CAs only at startup, so members are
  restarted one at a time, the leader last. The plan is refused if another program on a host still has
  a certificate from a CA that etcd no longer needs.
parameters:
  clients: {type: text, many: true, default: "[]", help: "Client certificates, as PEM, whose CAs stay trusted."}
facts:
  trust: {hosts: "${{ cluster.hosts }}", do: {authorities.inspect: {drop_unused: true, clients: "${{ clients }}"}}}
  spares:
    hosts: "${{ inventory.spare_hosts }}"
    unreachable: skip
    do: {authorities.inspect: {drop_unused: true, clients: "${{ clients }}", spare: true}}
let:
  dropped: ${{ (facts.trust.all + facts.spares.all) | selectattr('changed') | map(attribute='dropped') | unique | join(' or ') }}
  uses: ${{ facts.trust.all | map(attribute='uses') | unique | join('; ') }}
  stale: ${{ facts.trust.all | map(attribute='stale_key') | select | list }}
requires:
  - cluster: {healthy: true}
steps:
  - id: nothing
    when: dropped == ''
    do: {note: {text: Every trusted CA is in use; nothing to do}}
  - id: in_use
    when: dropped == '' and uses != ''
    do:
      note:
        text: "Certificates in use: ${{ uses }}."
  - id: hosts_first
    when: dropped == '' and uses != ''
    do: {plan.next_step: {text: "To move the hosts to a new CA", command: "etcdops certs replace-ca"}}
  - id: client_first
    when: dropped == '' and uses != ''
    do:
      plan.next_step:
        text: "To move this machine's client certificate to it"
        command: "etcdops certs renew --client --ca-key FILE"
  - id: clients
    when: dropped != ''
    do:
      plan.warn:
        text: >-
          Client certificates issued by the CA "${{ dropped }}" will be rejected. Give every client a
          certificate from another CA.
  - {id: trust, include: parts/change-authorities, with: {drop_unused: true, clients: "${{ clients }}"}}
  - id: stale_key
    when: stale | length > 0
    do:
      plan.next_step:
        text: >-
          Replace ${{ stale | join(', ') }} with the key of the new CA, or delete it. An installer that
          signs with the old key fails.
  - id: managed
    when: dropped != ''
    do: {plan.next_step: {text: Remove the old CA from configuration management before its next run.}}
  - id: result
    when: dropped != ''
    do: {plan.result: {text: "Stopped trusting the CA \"${{ dropped }}\""}}
