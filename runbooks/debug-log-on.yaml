# `runbooks list` shows the `else` branch.
title: Turn on debug logging on ${{ hosts | names | join(', ') }} for ${{ for if for else 'DURATION' }}
description: |
  Turns on debug logging for a limited time. etcd 3.4 and older change the level while running. etcd
  3.5 and newer need a temporary override under /run and a restart, one member at a time, the leader
  last. When the time is up, each host reverts the change by itself, which restarts etcd 3.5 and
  newer a second time. A stopped etcd stays stopped.
command:
  name: debug-log on
  about: Turn on debug logging for a limited time
  position: 5
  arguments:
    - {parameter: hosts, value: HOST, help: "Hosts to change (default: all members)"}
    - parameter: for
      flag: for
      value: DURATION
      help: "Revert after DURATION, even if this machine is offline by then"
  examples:
    - "etcdops debug-log on"
    - "etcdops debug-log on etcd-2 --for 15m"
parameters:
  hosts: {type: host, many: true, default: cluster.hosts, help: The hosts to turn debug logging on for.}
  for: {type: duration, default: 30m, help: How long debug logging stays on.}
facts:
  # Refuse a host that is unreachable or lacks the etcd service.
  unit: {hosts: "${{ hosts }}", do: {service.inspect: {required: true}}}
  work: {do: {debug_log.activation: {hosts: "${{ hosts }}", for: "${{ for }}"}}}
briefing: facts.work
requires:
  - cluster: {quorum: true}
  - way_back: {of: "${{ hosts }}"}
steps:
  # A stopped etcd stays stopped.
  - id: nothing
    when: not facts.work.changes
    do: {note: {text: "etcd is not running on ${{ hosts | names | join(', ') }}; nothing to do"}}
  # One host at a time, the leader last.
  - id: each
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    steps:
      - id: live
        phase:
          title: Set the log level of ${{ host.name }} to debug
          running: Setting the log level of ${{ host.name }} to debug
          done: Set the log level of ${{ host.name }} to debug
        when: host.name in facts.work.live
        do: {etcd.log_level: {level: debug, for: "${{ for }}"}}
      - id: rolling
        phase:
          title: Restart etcd on ${{ host.name }} with debug logging
          running: Restarting etcd on ${{ host.name }} with debug logging
          done: Restarted etcd on ${{ host.name }} with debug logging
        when: host.name in facts.work.restarted
        steps:
          # Set the level for the next start, and a timer on the host that reverts it.
          - id: override
            do: {service.override: {name: debug-log, settings: {log-level: debug}, lease: "${{ for }}"}}
          # Move leadership away, so that clients see no election.
          - id: hand_over
            when: host.voter and host.up
            do: {leader.move: {away_from: "${{ host }}"}}
          # Restart etcd, and verify that it runs with the new level.
          - id: restart
            do: {service.restart: {}}
            expect: [{service: {running: true, runs_with: {log-level: debug}}}]
            within: 2m
          # Wait until the member is healthy, has caught up, and is reachable by its peers.
          - {id: back, include: parts/await-member, with: {host: "${{ host }}"}}
