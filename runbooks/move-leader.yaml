title: Move leadership to ${{ to.name if to else 'another member' }}
description: |
  Transfers leadership to another healthy voter, for example before maintenance on the leader's
  host. Clients are not affected.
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
  to: {type: host, default: none, help: "The host of the new leader (default: the most up-to-date voter)."}
requires:
  - cluster: {quorum: true}
steps:
  - id: move
    phase:
      title: Transfer leadership
      running: Transferring leadership
      done: Transferred leadership
    do: {leader.move: {away_from: "${{ cluster.leader.id }}", to: "${{ to }}"}}
  # Report the result.
  - id: result
    do: {plan.result: {text: "Moved leadership to ${{ to.name if to else 'another member' }}"}}
