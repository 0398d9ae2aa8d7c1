title: Start etcd on ${{ hosts | map(attribute='name') | join(', ') }}
description: |
  Starts etcd where it is stopped. While there is a quorum, one member after another, each healthy and caught up before the next. Without
  one, there is no waiting in between: a member that starts alone is mute until the others follow.
  A member whose data is gone is not started: it would found an empty cluster of its own, or vote and know nothing. Afterwards each member
  must be healthy and have caught up, as far as enough members run for a quorum; then what `etcdops stop` froze is thawed.
command:
  name: start
  about: Start stopped members
  position: 1
  arguments:
    - {parameter: hosts, value: HOST, help: "Hosts to start etcd on (default: prompt)"}
  examples:
    - "etcdops start etcd-2"
    - "etcdops start etcd-1 etcd-2 etcd-3       # start a stopped cluster"
parameters:
  hosts: {type: host, many: true, help: The hosts whose etcd is started.}
requires:
  - bootstrap: {none_on: "${{ hosts }}"}
steps:
  - id: each
    for_each: hosts
    when: cluster.has_quorum
    hosts: ${{ item }}
    steps:
      - id: start
        do: {service.start: {}}
        expect: [{service: {running: true}}]
        within: 2m
      - {id: await, include: parts/await-member, with: {host: "${{ host }}"}}
  - id: together
    when: not cluster.has_quorum
    steps:
      - id: cold_start
        hosts: ${{ hosts }}
        at_once: 1
        do: {service.start: {}}
        expect: [{service: {running: true}}]
        within: 2m
      - id: members
        for_each: hosts | selectattr('is_member')
        when: cluster.has_quorum
        steps:
          - id: well
            do: {wait: {}}
            expect: [{member: {is: "${{ item.name }}", healthy: true, caught_up: true}}]
            within: 15m
  - id: served
    # If the member list is unknown, or too few members run, it is enough that they wait for the others.
    when: not cluster.members or not cluster.has_quorum
    do: {wait: {}}
    expect: [{served: {by: "${{ hosts }}"}}]
    within: 5m
  - {id: thaw, hosts: "${{ hosts }}", do: {config.thaw: {}}}
