title: Verify the members on ${{ hosts | names | join(', ') }}
description: |
  Checks that the cluster is healthy, that these members have the same data, and that each of them serves reads and writes.
parameters:
  hosts: {type: host, many: true, help: The hosts of all members.}
steps:
  # Wait until the cluster is healthy and all members have the same data.
  - id: verify
    do: {wait: {}}
    expect: [{cluster: {healthy: true}}, {content: {equal_on: "${{ hosts }}"}}]
    within: 5m
  # Verify a read and a write through each member.
  - {id: prove, hosts: "${{ hosts }}", do: {etcd.prove: {}}, within: 1m}
