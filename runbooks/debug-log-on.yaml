title: Debug logging on ${{ hosts | map(attribute='name') | join(', ') }} for ${{ for }}
description: |
  Up to etcd 3.4 the level is set while etcd runs. Since 3.5 it is read at start only: an override under /run and a rolling restart, one
  member at a time, the leader last, each healthy and caught up before the next. The hosts themselves take it back after the time given,
  also when this machine is gone by then. Where etcd does not run it is left stopped.
command:
  name: debug-log on
  about: Turn on debug logging for a limited time
  position: 5
  arguments:
    - {parameter: hosts, value: HOST, help: "Hosts to change (default: all members)"}
    - parameter: for
      flag: for
      value: DURATION
      help: "Revert after DURATION (90s, 15m, 4h), even if this machine is offline by then"
  examples:
    - "etcdops debug-log on"
    - "etcdops debug-log on etcd-2 --for 15m"
parameters:
  hosts: {type: host, many: true, default: cluster.hosts, help: The members that log more.}
  for: {type: duration, default: 30m, help: After this time the hosts take it back by themselves.}
facts:
  unit: {hosts: "${{ hosts }}", do: {service.inspect: {}}}
requires:
  - cluster: {quorum: true}
  - way_back: {of: "${{ hosts }}"}
steps:
  - id: each
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    steps:
      - id: stopped
        when: not facts.unit.active
        do: {note: {text: "etcd does not run on ${{ host.name }} and is left so; it logs as its unit says when it is started"}}
      - id: live
        when: facts.unit.active and not host.log_level_needs_restart
        do: {etcd.log_level: {level: debug, for: "${{ for }}"}}
      - id: rolling
        when: facts.unit.active and host.log_level_needs_restart
        steps:
          - id: override
            do: {service.override: {name: debug-log, settings: {log-level: debug}, lease: "${{ for }}"}}
          - id: hand_over
            when: host.voter and host.up
            do: {leader.move: {away_from: "${{ host }}"}}
          - id: restart
            do: {service.restart: {}}
            expect: [{service: {running: true, runs_with: {log-level: debug}}}]
            within: 2m
          - id: back
            do: {wait: {}}
            expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
            within: 15m
