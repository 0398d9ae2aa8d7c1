title: Replace the certificate authority of ${{ cluster.name }}
description: |
  Nothing is untrusted at any moment: first each host trusts the old and the new authority, then each gets a certificate of the new one. The old
  authority stays trusted for clients that still have its certificates, until `retire-ca` takes it away. etcd reads the authorities when it
  starts: one member at a time is restarted, the leader last. Hosts without a member that have a certificate get a new one as well, so that they
  can join later.
parameters:
  ca: {type: text, help: "The certificate of the new authority, as PEM."}
  ca_key: {type: text, help: "Its private key: a file of this machine, or HOST:FILE."}
  valid_for: {type: duration, default: 8760h, help: For how long the new certificates are valid.}
facts:
  spares: {hosts: "${{ inventory.spare_hosts }}", unreachable: skip, do: {authorities.inspect: {add: "${{ ca }}", spare: true}}}
let:
  ready: ${{ facts.spares.all | selectattr('ready') | map(attribute='host') | list }}
  unusable: ${{ facts.spares.all | map(attribute='trouble') | select | list }}
requires:
  - cluster: {healthy: true}
steps:
  - {id: trust, include: parts/change-authorities, with: {add: "${{ ca }}"}}
  - id: renew
    include: renew-certificates
    with:
      hosts: "${{ cluster.hosts | map(attribute='name') | list + ready }}"
      ca: "${{ ca }}"
      ca_key: "${{ ca_key }}"
      valid_for: "${{ valid_for }}"
  - id: left_out
    when: unusable | length > 0
    do:
      note:
        text: >-
          Left out, because it carries no member: ${{ unusable | join('; ') }}. Before it joins, fix that and run the same command again.
  - id: next
    do:
      note:
        text: >-
          The hosts trust both authorities. A host that did not answer gets the same by the same command, before it joins. Give every client that
          shows a certificate one of the new authority, then take the old one away: etcdops certs retire-ca
