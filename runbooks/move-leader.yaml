title: Move the leadership of ${{ cluster.name }}
description: |
  Hands the leadership to another healthy voter, before its host is worked on or because another one is better placed. Clients notice nothing.
command:
  name: move-leader
  about: Transfer leadership to another member
  position: 9
  arguments:
    - {parameter: to, value: HOST, help: "Host of the new leader (default: the most up-to-date healthy voter)"}
  examples:
    - "etcdops move-leader"
    - "etcdops move-leader etcd-2"
parameters:
  to: {type: host, default: none, help: The host whose member is to lead; default the voter that is furthest in the log.}
requires:
  - cluster: {quorum: true}
steps:
  - id: move
    do: {leader.move: {away_from: "${{ cluster.leader.id }}", to: "${{ to }}"}}
