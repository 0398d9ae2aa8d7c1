title: Reboot ${{ hosts | names | join(', ') }}
description: |
  Reboots hosts one at a time, the leader last. Leadership is moved away before each reboot. Each
  member must be healthy and caught up before the next host reboots. A reboot that would lose quorum
  or a member's data is refused. A cluster with one voter is backed up first. If a host does not come
  back, the run stops and can be continued with `etcdops resume`.
command:
  name: reboot
  about: Reboot hosts one at a time, leader last
  position: 4
  arguments:
    - {parameter: hosts, value: HOST, help: "Hosts to reboot (default: prompt)"}
    - {parameter: no_backup, flag: no-backup, help: "Skip the backup of a single-member cluster"}
  examples:
    - "etcdops reboot etcd-1 etcd-2 etcd-3      # rolling reboot"
    - "etcdops reboot etcd-2 --plan"
parameters:
  hosts: {type: host, many: true, help: The hosts to reboot.}
  no_backup: {type: bool, default: false, help: Skip the backup that is taken before the only voter stops.}
facts:
  unit: {hosts: "${{ hosts }}", do: {service.inspect: {}}}
requires:
  - bootstrap: {none_on: "${{ hosts }}"}
steps:
  # The only voter has the only copy of the data.
  - id: backup
    phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
    when: not no_backup and cluster.size == 1 and hosts | selectattr('voter') | selectattr('up') | list | length > 0
    include: backup
    with: {copies: false, purpose: before-reboot}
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
      # Move leadership away, so that clients see no election.
      - id: hand_over
        when: host.voter and host.up
        do: {leader.move: {away_from: "${{ host }}"}}
      # Reboot the host, and wait until it is back.
      - {id: reboot, do: {host.reboot: {starts_etcd: "${{ facts.unit.enabled }}"}}, within: 15m}
      # Start etcd if it ran before, but does not start at boot.
      - id: start
        when: host.is_member and not host.up and facts.unit.active
        do: {service.start: {}}
        expect: [{service: {running: true}}]
        within: 2m
      # Wait until the member is healthy and has caught up.
      - id: back
        when: host.up
        do: {wait: {}}
        expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
        within: 15m
      # Wait until its peers can reach it.
      - {id: reached, include: parts/await-peers, with: {host: "${{ host }}"}}
  # Report the result.
  - id: result
    do: {plan.result: {text: "Rebooted ${{ hosts | names | join(', ') }}"}}
