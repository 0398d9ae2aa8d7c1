title: Prove the members on ${{ hosts | map(attribute='name') | join(', ') }}
description: |
  The cluster is healthy, these members have the same data, and each of them can write and read.
parameters:
  hosts: {type: host, many: true, help: The hosts of all members.}
steps:
  - id: verify
    do: {wait: {}}
    expect: [{cluster: {healthy: true}}, {content: {equal_on: "${{ hosts }}"}}]
    within: 5m
  - {id: prove, hosts: "${{ hosts }}", do: {etcd.prove: {}}, within: 1m}
