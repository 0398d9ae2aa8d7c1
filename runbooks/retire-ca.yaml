title: Stop trusting the unused CAs of ${{ cluster.name }}
description: |
  Removes unused CAs from the trust bundles. A CA is in use if it issued an etcd certificate on any
  host, or one of the given client certificates. etcd reads CAs only at startup, so members are
  restarted one at a time, the leader last. The plan is refused if another program on a host still has
  a certificate from a CA that etcd no longer needs.
parameters:
  clients: {type: text, many: true, default: "[]", help: "Client certificates, as PEM, whose CAs stay trusted."}
facts:
  # Refuse a member's host that cannot be inspected, or on which another program needs an unused CA.
  trust: {hosts: "${{ cluster.hosts }}", do: {authorities.inspect: {drop_unused: true, clients: "${{ clients }}"}}}
  unused: {do: {authorities.retirement: {clients: "${{ clients }}"}}}
briefing: facts.unused
requires:
  - cluster: {healthy: true}
steps:
  # Say so if no CA can be dropped.
  - id: nothing
    when: not facts.unused.changes
    do: {note: {text: Every trusted CA is in use; nothing to do}}
  # Show which certificates keep each CA in use.
  - id: in_use
    when: facts.unused.uses != ''
    do: {note: {text: "Certificates in use: ${{ facts.unused.uses }}."}}
  # Remove the CAs from each host, and restart its member.
  - {id: trust, include: parts/change-authorities, with: {drop_unused: true, clients: "${{ clients }}"}}
