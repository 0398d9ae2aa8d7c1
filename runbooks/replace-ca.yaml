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
  # Refuse a missing or wrong key before any host trusts the new CA.
  renewal:
    hosts: ${{ cluster.hosts }}
    do: {certificates.inspect: {ca: "${{ ca }}", ca_key: "${{ ca_key }}", valid_for: "${{ valid_for }}"}}
  switch: {do: {authorities.replacement: {ca: "${{ ca }}"}}}
briefing: facts.switch
let:
  expiry: ${{ facts.renewal.all | map(attribute='expiry') | select | first | default('') }}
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
      hosts: "${{ cluster.hosts | names + facts.switch.spares }}"
      ca: "${{ ca }}"
      ca_key: "${{ ca_key }}"
      valid_for: "${{ valid_for }}"
  # Name the spare hosts that keep their old certificates.
  - {id: left_out, do: {plan.warn: {text: "${{ facts.switch.skipped }}"}}}
