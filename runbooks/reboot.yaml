title: Reboot ${{ hosts | map(attribute='name') | join(', ') }}
description: |
  Restarts hosts one at a time, the leader's last, for example for a new kernel. Before each restart leadership is moved away from the host's
  member. The next host is touched only when this one has booted again, and its member is healthy and has caught up. A restart that would cost
  the quorum is refused. A host that does not come back stops the run; it continues with `etcdops resume`.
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
  hosts: {type: host, many: true, help: The hosts that are restarted.}
facts:
  unit: {hosts: "${{ hosts }}", do: {service.inspect: {}}}
requires:
  - bootstrap: {none_on: "${{ hosts }}"}
steps:
  - id: each
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    if_stuck: >-
      if ${{ item.name }} has not come back, look at its console; if it is permanently lost: etcdops runs abandon ${{ run.id }}, then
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
