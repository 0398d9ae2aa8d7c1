title: Start etcd on ${{ hosts | names | join(', ') }}
description: |
  Starts etcd where it is stopped. If the cluster has quorum, each member must be healthy and caught
  up before the next one starts. Without quorum, the members are started without waiting in between.
  A member that has lost its data is not started, because it would bootstrap an empty cluster or
  vote without data. Nor is one whose start would lose writes. At the end, configuration management that `etcdops stop` froze is thawed.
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
  # With quorum, each member must catch up before the next one starts.
  - id: each
    phase:
      title: Start etcd on ${{ item.name }}
      running: Starting etcd on ${{ item.name }}
      done: Started etcd on ${{ item.name }}
    for_each: hosts
    when: cluster.has_quorum
    hosts: ${{ item }}
    steps:
      # Start etcd, and verify that it runs.
      - id: start
        do: {service.start: {}}
        expect: [{service: {running: true}}]
        within: 2m
      # Wait until the member is healthy, has caught up, and is reachable by its peers.
      - {id: await, include: parts/await-member, with: {host: "${{ host }}"}}
  # Without quorum, no member can become healthy alone.
  - id: together
    phase:
      title: Start etcd on ${{ hosts | names | join(', ') }}
      running: Starting etcd on ${{ hosts | names | join(', ') }}
      done: Started etcd on ${{ hosts | names | join(', ') }}
    when: not cluster.has_quorum
    steps:
      # Start etcd on all hosts, without waiting for their health.
      - id: cold_start
        hosts: ${{ hosts }}
        at_once: 1
        do: {service.start: {}}
        expect: [{service: {running: true}}]
        within: 2m
      # Check each member if the started members make a quorum.
      - id: members
        for_each: hosts | selectattr('is_member')
        when: cluster.has_quorum
        steps:
          # Wait until the member is healthy and has caught up.
          - id: well
            do: {wait: {}}
            expect: [{member: {is: "${{ item.name }}", healthy: true, caught_up: true}}]
            within: 15m
  # If the member list is unknown, or too few members run, it is enough that they wait for the others.
  - id: served
    when: not cluster.members or not cluster.has_quorum
    do: {wait: {}}
    expect: [{served: {by: "${{ hosts }}"}}]
    within: 5m
  # Thaw the configuration management that `etcdops stop` froze.
  - {id: thaw, hosts: "${{ hosts }}", do: {config.thaw: {}}}
  # Report the result.
  - id: result
    do: {plan.result: {text: "Started etcd on ${{ hosts | names | join(', ') }}"}}
