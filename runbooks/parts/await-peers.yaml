title: Wait until the other members reach ${{ host.name }}
description: |
  Waits until the other members can open new connections to the member on a host. A member that only
  connects to the others looks healthy, but two such members cannot form a quorum.
parameters:
  host: {type: host, help: The host.}
steps:
  # Wait only for a running member of a cluster that has other members and a quorum.
  - id: peers
    when: host.is_member and host.up and cluster.has_quorum and cluster.members | length > 1
    hosts: ${{ host }}
    do: {wait: {}}
    expect: [{reached: {on: "${{ host }}"}}]
    within: 30s
