title: Fence ${{ names }}
description: |
  Stops one side of a split cluster at once, and keeps it from starting again. Its data directories stay in place.
parameters:
  hosts: {type: host, many: true, help: The hosts of the side.}
let:
  names: ${{ hosts | names | join(', ') }}
steps:
  # Declare the loss, so that the operator must type the cluster name.
  - {id: impact, do: {plan.impact: {data_loss: "the writes that only ${{ names }} received (their data directories stay)"}}}
  - id: fence
    phase: &fence
      title: Stop and fence etcd on ${{ names }}
      running: Stopping and fencing etcd on ${{ names }}
      done: Stopped and fenced etcd on ${{ names }}
    hosts: ${{ hosts }}
    do: {side.fence: {hosts: "${{ hosts | names }}"}}
    within: 2m
  - id: other_side
    phase: *fence
    do: {wait: {}}
    expect: [{cluster: {quorum: true, leader: true}}]
    within: 1m
  # Clients may still use the fenced side.
  - id: next
    do: {plan.next_step: {text: "Point all clients at the other side, then check it", command: etcdops health}}
