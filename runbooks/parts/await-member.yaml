title: Wait for etcd on ${{ host.name }}
description: |
  Waits until the member on a host is healthy, has caught up, and can be reached by its peers.
parameters:
  host: {type: host, help: The host.}
steps:
  - id: back
    when: host.is_member
    hosts: ${{ host }}
    do: {wait: {}}
    expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
    within: 15m
  - {id: reached, include: parts/await-peers, with: {host: "${{ host }}"}}
  - id: stays
    # etcd exits again if another member reports that it was removed.
    when: cluster.has_quorum and not host.is_member
    hosts: ${{ host }}
    do: {wait: {}}
    expect: [{served: {by: ["${{ host }}"]}}]
    within: 5m
