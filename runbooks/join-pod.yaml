title: Join ${{ host.name }} to ${{ cluster.name }}
description: |
  Adds a member for an empty pod of a StatefulSet, and waits until Kubernetes has started it. The
  member is a learner if etcd supports that. `replace-member --manual` prints this step with its
  parameters.
parameters:
  host: {type: host, help: The pod of the new member.}
  peer_url: {type: text, default: "''", help: "The peer URL to add (default: none, because the pod adds itself)."}
  wait: {type: bool, default: true, help: Wait until the member is healthy.}
requires:
  - cluster: {quorum: true}
steps:
  - id: add
    phase:
      title: Add ${{ host.name }} as a member
      running: Adding ${{ host.name }} as a member
      done: Added ${{ host.name }} as a member
    when: peer_url != ''
    guard: [{quorum: {survives: add, learner: "${{ cluster.has_learners or host.is_member }}"}}]
    do: {member.add: {name: "${{ host.name }}", peer_url: "${{ peer_url }}", learner: "${{ cluster.has_learners }}"}}
    within: 1m

  - id: started
    phase:
      title: Wait until ${{ host.name }} has started
      running: Waiting for ${{ host.name }}
      done: ${{ host.name }} has started
    when: wait
    do: {wait: {}}
    expect: [{member: {is: "${{ host.name }}", started: true, healthy: true}}]
    # kubelet waits up to five minutes before it restarts a container.
    within: 15m

  # Report the result.
  - {id: result, when: wait, do: {plan.result: {text: "Joined ${{ host.name }} to ${{ cluster.name }}"}}}
