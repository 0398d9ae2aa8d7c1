title: Stop and fence etcd on ${{ hosts | names | join(', ') }}
description: |
  Stops all hosts at once, even if that loses quorum, and verifies that etcd neither runs nor can start on any of them.
parameters:
  hosts: {type: host, many: true, help: The hosts.}
  last: {type: text, default: none, help: The host that is stopped after the others.}
steps:
  # Stop etcd, and keep it from starting again.
  - id: stop
    hosts: ${{ hosts }}
    risk: destroy
    allow: [quorum_loss]
    do: {service.stop: {fence: true, last: "${{ host.name == last }}"}}
    within: 2m
  # Verify that etcd neither runs nor can start on any of the hosts.
  - id: fenced
    do: {wait: {}}
    expect: [{fenced: {members: "${{ hosts + run.dead }}", dead: "${{ run.dead }}"}}]
    within: 1m
