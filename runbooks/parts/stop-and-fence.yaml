title: Stop and fence etcd on ${{ hosts | map(attribute='name') | join(', ') }}
description: |
  All at once, although that costs the quorum. It is proved that none of them runs or can start again.
parameters:
  hosts: {type: host, many: true, help: The hosts.}
  last: {type: text, default: none, help: The host that is stopped after the others.}
steps:
  - id: stop
    hosts: ${{ hosts }}
    risk: destroy
    allow: [quorum_loss]
    do: {service.stop: {fence: true, last: "${{ host.name == last }}"}}
    within: 2m
  - id: fenced
    do: {wait: {}}
    expect: [{fenced: {members: "${{ hosts + run.dead }}", dead: "${{ run.dead }}"}}]
    within: 1m
