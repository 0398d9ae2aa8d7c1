title: Wait for etcd on ${{ host.name }}
description: |
  Waits until the member on a host is healthy, has caught up, and can be reached by its peers.
parameters:
  host: {type: host, help: The host.}
steps:
  # Wait until the member is healthy and has caught up.
  - id: back
    when: host.is_member
    hosts: ${{ host }}
    do: {wait: {}}
    expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
    within: 15m
  # Wait until its peers can reach it.
  - {id: reached, include: parts/await-peers, with: {host: "${{ host }}"}}
  # On a host without a member, verify that etcd keeps running. It exits if a peer reports that it was removed.
  - id: stays
    when: cluster.has_quorum and not host.is_member
    hosts: ${{ host }}
    do: {wait: {}}
    expect: [{served: {by: ["${{ host }}"]}}]
    within: 5m
