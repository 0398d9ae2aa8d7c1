title: Reboot ${{ hosts | map(attribute='name') | join(', ') }}
description: |
  Reboots hosts one at a time, the leader last. Leadership is moved away before each reboot. Each
  member must be healthy and caught up before the next host reboots. A reboot that would lose quorum
  is refused. If a host does not come back, the run stops and can be continued with `etcdops
  resume`.
command:
  name: reboot
  about: Reboot hosts one at a time, leader last
  position: 4
  arguments:
    - {parameter: hosts, value: HOST, help: "Hosts to reboot (default: prompt)"}
  examples:
    - "etcdops reboot etcd-1 etcd-2 etcd-3      # rolling reboot"
    - "etcdops reboot etcd-2 --plan"
parameters:
  hosts: {type: host, many: true, help: The hosts to reboot.}
facts:
  unit: {hosts: "${{ hosts }}", do: {service.inspect: {}}}
requires:
  - bootstrap: {none_on: "${{ hosts }}"}
steps:
  - id: each
    phase:
      title: Reboot ${{ item.name }}
      running: Rebooting ${{ item.name }}
      done: Rebooted ${{ item.name }}
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    if_stuck: >-
      if ${{ item.name }} has not come back, check its console. If it is gone for good, run etcdops runs abandon ${{ run.id }}, then
      etcdops replace-member ${{ item.name }} --host NEW
    steps:
      - id: hand_over
        when: host.voter and host.up
        do: {leader.move: {away_from: "${{ host }}"}}
      - {id: reboot, do: {host.reboot: {starts_etcd: "${{ facts.unit.enabled }}"}}, within: 15m}
      - id: start
        when: host.is_member and not host.up and facts.unit.active
        do: {service.start: {}}
        expect: [{service: {running: true}}]
        within: 2m
      - id: back
        when: host.up
        do: {wait: {}}
        expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
        within: 15m
      - {id: reached, include: parts/await-peers, with: {host: "${{ host }}"}}
  - id: result
    do: {plan.result: {text: "Rebooted ${{ hosts | map(attribute='name') | join(', ') }}"}}
