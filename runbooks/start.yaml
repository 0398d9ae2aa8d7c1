title: Start etcd on ${{ hosts | names | join(', ') }}
description: |
  Starts etcd where it is stopped. If the cluster has quorum, each member must be healthy and caught
  up before the next one starts. Without quorum, the members are started without waiting in between.
  A member that has lost its data is not started, because it would bootstrap an empty cluster or
  vote without data. At the end, configuration management that `etcdops stop` froze is thawed.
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
  hosts: {type: host, many: true, help: The hosts to start etcd on.}
requires:
  - bootstrap: {none_on: "${{ hosts }}"}
steps:
  - id: each
    phase:
      title: Start etcd on ${{ item.name }}
      running: Starting etcd on ${{ item.name }}
      done: Started etcd on ${{ item.name }}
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
    phase:
      title: Start etcd on ${{ hosts | names | join(', ') }}
      running: Starting etcd on ${{ hosts | names | join(', ') }}
      done: Started etcd on ${{ hosts | names | join(', ') }}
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
  - id: result
    do: {plan.result: {text: "Started etcd on ${{ hosts | names | join(', ') }}"}}
