title: Replace the CA of ${{ cluster.name }}
description: |
  Rotates the CA without downtime. First every host trusts both CAs, which needs a rolling restart
  with the leader last. Then every host gets certificates from the new CA. The old CA stays trusted
  for clients until `retire-ca` removes it. Spare hosts that have certificates are updated too, so
  that they can join later.
parameters:
  ca: {type: text, help: "The certificate of the new CA, as PEM."}
  ca_key: {type: text, help: "The CA's private key, as a local file or HOST:FILE."}
  valid_for: {type: duration, default: 8760h, help: How long the new certificates are valid.}
facts:
  spares: {hosts: "${{ inventory.spare_hosts }}", unreachable: skip, do: {authorities.inspect: {add: "${{ ca }}", spare: true}}}
  renewal:
    hosts: ${{ cluster.hosts }}
    do: {certificates.inspect: {ca: "${{ ca }}", ca_key: "${{ ca_key }}", valid_for: "${{ valid_for }}"}}
let:
  expiry: ${{ facts.renewal.all | map(attribute='expiry') | select | first | default('') }}
  ready: ${{ facts.spares.all | selectattr('ready') | map(attribute='host') | list }}
  unusable: ${{ facts.spares.all | map(attribute='trouble') | select | list }}
  unreachable: ${{ inventory.spare_hosts | names | reject('in', facts.spares.all | map(attribute='host') | list) | list }}
requires:
  - cluster: {healthy: true}
steps:
  - id: trust
    phase:
      title: Add the new CA to every host and restart the members one at a time
      running: Adding the new CA to every host
      done: Added the new CA to every host
    include: parts/change-authorities
    with: {add: "${{ ca }}"}
  - id: renew
    phase:
      title: Issue certificates from the new CA${{ ' (' ~ expiry ~ ')' if expiry else '' }}
      running: Issuing certificates from the new CA
      done: Issued certificates from the new CA
    include: renew-certificates
    with:
      hosts: "${{ cluster.hosts | names + ready }}"
      ca: "${{ ca }}"
      ca_key: "${{ ca_key }}"
      valid_for: "${{ valid_for }}"
  - id: left_out
    when: unusable | length > 0
    do: {plan.warn: {text: "Spare hosts with unusable certificates are skipped: ${{ unusable | join('; ') }}."}}
  - id: result
    do: {plan.result: {text: "Switched ${{ cluster.name }} to the new CA"}}
  - id: spares_later
    when: unusable | length > 0 or unreachable | length > 0
    do:
      plan.next_step:
        text: "Before a skipped or unreachable spare host joins, fix it and run this command again."
  - id: clients
    do: {plan.next_step: {text: "Give every client a certificate from the new CA. Both CAs are trusted for now."}}
  - id: managed
    do: {plan.next_step: {text: "If configuration management issues certificates, give it the new CA and its key."}}
  - id: next
    do: {plan.next_step: {text: "Then stop trusting the old CA", command: "etcdops certs retire-ca"}}
