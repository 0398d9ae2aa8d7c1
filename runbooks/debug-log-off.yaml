title: Turn off debug logging on ${{ hosts | names | join(', ') }}
description: |
  Restores the log level that each host configures, and cancels the timers of `debug-log on`. etcd
  3.4 and older change the level while running. On etcd 3.5 and newer the override is removed, and
  members that still log at debug level are restarted one at a time, the leader last. A stopped etcd
  stays stopped.
command:
  name: debug-log off
  about: Turn off debug logging
  position: 6
  arguments:
    - {parameter: hosts, value: HOST, help: "Hosts to change (default: all members)"}
  examples:
    - "etcdops debug-log off"
    - "etcdops debug-log off etcd-2"
parameters:
  hosts: {type: host, many: true, default: cluster.hosts, help: The hosts to turn debug logging off for.}
facts:
  unit: {hosts: "${{ hosts }}", do: {service.inspect: {process: true, required: true}}}
requires:
  - cluster: {quorum: true}
steps:
  - id: each
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    steps:
      - id: live
        phase:
          title: Restore the configured log level of ${{ host.name }}
          running: Restoring the configured log level of ${{ host.name }}
          done: Restored the configured log level of ${{ host.name }}
        when: facts.unit.active and not host.log_level_needs_restart
        do: {etcd.log_level: {level: configured}}
      - id: override
        phase:
          title: Remove the debug override from ${{ host.name }}
          running: Removing the debug override from ${{ host.name }}
          done: Removed the debug override from ${{ host.name }}
        when: "'debug-log' in facts.unit.overrides or host.log_level_needs_restart and 'debug-log' in facts.unit.leases"
        do: {service.override: {name: debug-log, off: true}}
      - id: rolling
        phase:
          title: Restart etcd on ${{ host.name }}
          running: Restarting etcd on ${{ host.name }}
          done: Restarted etcd on ${{ host.name }}
        when: "facts.unit.active and ('debug-log' in facts.unit.overrides or host.log_level_needs_restart and facts.unit.debug_until_restart)"
        steps:
          - id: hand_over
            when: host.voter and host.up
            do: {leader.move: {away_from: "${{ host }}"}}
          - id: restart
            do: {service.restart: {}}
            expect: [{service: {running: true, no_override: debug-log, runs_as_configured: [log-level]}}]
            within: 2m
          - {id: back, include: parts/await-member, with: {host: "${{ host }}"}}
  - id: result
    do: {plan.result: {text: "Turned off debug logging on ${{ hosts | names | join(', ') }}"}}
