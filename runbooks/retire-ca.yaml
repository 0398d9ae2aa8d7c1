title: Stop trusting the certificate authorities that ${{ cluster.name }} no longer uses
description: |
  An authority is used if it has issued a certificate of etcd on any host, or one of the clients that are named. etcd reads the authorities when it
  starts: one member at a time is restarted, the leader last.
parameters:
  clients: {type: text, many: true, default: "[]", help: "Certificates of clients, as PEM, whose authorities stay trusted."}
facts:
  trust: {hosts: "${{ cluster.hosts }}", do: {authorities.inspect: {drop_unused: true, clients: "${{ clients }}"}}}
  spares:
    hosts: "${{ inventory.spare_hosts }}"
    unreachable: skip
    do: {authorities.inspect: {drop_unused: true, clients: "${{ clients }}", spare: true}}
let:
  dropped: ${{ (facts.trust.all + facts.spares.all) | selectattr('changed') | map(attribute='dropped') | unique | join(' or ') }}
  uses: ${{ facts.trust.all | map(attribute='uses') | unique | join('; ') }}
requires:
  - cluster: {healthy: true}
steps:
  - id: nothing
    when: dropped == ''
    do: {note: {text: Every trusted authority is in use; there is nothing to do.}}
  - id: in_use
    when: dropped == '' and uses != ''
    do:
      note:
        text: >-
          Of the certificates in use, ${{ uses }}. Those of hosts are renewed with the key of the new authority by `certs replace-ca`, that of
          this machine by `certs renew --client --ca-key FILE`.
  - id: clients
    when: dropped != ''
    do:
      confirm:
        question: >-
          Clients with a certificate of ${{ dropped }} are refused from then on. Does every client have a certificate of another authority?
  - {id: trust, include: parts/change-authorities, with: {drop_unused: true, clients: "${{ clients }}"}}
