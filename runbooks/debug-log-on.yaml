title: Turn on debug logging on ${{ hosts | names | join(', ') }} for ${{ duration }}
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
  unit: {hosts: "${{ hosts }}", do: {service.inspect: {required: true}}}
let:
  duration: ${{ for }}
  running: ${{ facts.unit.all | selectattr('active') | map(attribute='host') | list }}
  restarted: ${{ hosts | selectattr('log_level_needs_restart') | names | select('in', running) | list }}
requires:
  - cluster: {quorum: true}
  - way_back: {of: "${{ hosts }}"}
steps:
  - id: nothing
    when: running | length == 0
    do: {note: {text: "etcd is not running on ${{ hosts | names | join(', ') }}; nothing to do"}}
  - id: second_restart
    when: restarted | length > 0
    do:
      plan.warn:
        text: "After ${{ for }}, etcd restarts a second time on ${{ restarted | join(', ') }} to turn debug logging off."
  - id: each
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    steps:
      - id: stopped
        when: not facts.unit.active
        do:
          plan.warn:
            text: "etcd is not running on ${{ host.name }}. It stays stopped, and its log level is not changed."
      - id: live
        phase:
          title: Set the log level of ${{ host.name }} to debug
          running: Setting the log level of ${{ host.name }} to debug
          done: Set the log level of ${{ host.name }} to debug
        when: facts.unit.active and not host.log_level_needs_restart
        do: {etcd.log_level: {level: debug, for: "${{ for }}"}}
      - id: rolling
        phase:
          title: Restart etcd on ${{ host.name }} with debug logging
          running: Restarting etcd on ${{ host.name }} with debug logging
          done: Restarted etcd on ${{ host.name }} with debug logging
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
          - {id: back, include: parts/await-member, with: {host: "${{ host }}"}}
  - id: result
    when: running | length > 0
    do: {plan.result: {text: "Turned on debug logging on ${{ running | join(', ') }}"}}
  - id: logs
    when: running | length > 0
    do: {plan.next_step: {text: "Read the logs", command: "etcdops logs ${{ running | map('quote') | join(' ') }}"}}
  - id: earlier
    when: running | length > 0
    do:
      plan.next_step:
        text: "Debug logging ends after ${{ for }}. To end it sooner"
        command: "etcdops debug-log off ${{ running | map('quote') | join(' ') }}"
