title: Stop ${{ 'and fence ' if fence else '' }}etcd on ${{ hosts | names | join(', ') }}
description: |
  Stops members one at a time, the leader last, and moves leadership away first. A stop that would
  lose quorum needs `--accept quorum`. Each stop is verified: the unit is inactive, no process holds
  the data directory, and the ports are closed. Configuration management is frozen so that it cannot
  start etcd again. `etcdops start` thaws it. With `--fence`, one side of a split cluster is stopped at
  once and fenced, while the other side keeps serving.
command:
  name: stop
  about: Stop members one at a time, leader last
  position: 2
  arguments:
    - {parameter: hosts, value: HOST, help: "Hosts to stop etcd on (default: prompt)"}
    - {parameter: fence, flag: fence, help: "Stop and fence one side of a split cluster"}
  examples:
    - "etcdops stop etcd-2"
    - "etcdops stop etcd-2 --plan               # show the plan only"
    - "etcdops stop etcd-1 etcd-2 etcd-3 --accept quorum   # stop the whole cluster"
    - "etcdops stop --fence etcd-1 etcd-2       # end a split brain"
parameters:
  hosts: {type: host, many: true, help: The hosts to stop etcd on.}
  disable: {type: bool, default: false, help: Also keep etcd from starting at boot.}
  fence: {type: bool, default: false, help: The hosts are one side of a split cluster. Stop them at once and fence them.}
steps:
  # With `--fence`, stop and fence one side of a split cluster at once.
  - id: side
    when: fence
    include: parts/fence-side
    with: {hosts: "${{ hosts }}"}
  - id: each
    when: not fence
    phase:
      title: Stop etcd on ${{ item.name }}
      running: Stopping etcd on ${{ item.name }}
      done: Stopped etcd on ${{ item.name }}
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    steps:
      # Move leadership away, so that clients see no election.
      - id: hand_over
        when: host.voter and host.up and cluster.has_quorum
        do: {leader.move: {away_from: "${{ host }}"}}
      # Keep configuration management from starting etcd again.
      - {id: freeze, do: {config.freeze: {}}}
      # Stop etcd, and verify that it has exited.
      - id: stop
        do: {service.stop: {disable: "${{ disable }}"}}
        expect: [{service: {running: false}}]
        within: 2m
      # Verify that the other members still have quorum and a leader.
      - id: others
        when: cluster.has_quorum
        do: {wait: {}}
        expect: [{cluster: {quorum: true, leader: true}}]
        within: 1m
  # Report the result.
  - id: result
    do: {plan.result: {text: "Stopped ${{ 'and fenced ' if fence else '' }}etcd on ${{ hosts | names | join(', ') }}"}}
  # Name the command that reverts the stop.
  - id: later
    when: not fence
    do:
      plan.next_step:
        text: "When you are done, start etcd again"
        command: "etcdops start ${{ hosts | names | map('quote') | join(' ') }}"
