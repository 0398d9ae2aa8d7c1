title: Debug logging off on ${{ hosts | map(attribute='name') | join(', ') }}
description: |
  Back to the level that each unit configures. Up to etcd 3.4 while etcd runs; since 3.5 the override is taken away and the members that
  run with it are restarted one at a time, the leader last, also where the override itself is gone already and etcd was not restarted since.
  The hosts' timers for this are removed as well. An etcd that is stopped stays stopped.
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
  hosts: {type: host, many: true, default: cluster.hosts, help: The members that log as usual again.}
facts:
  unit: {hosts: "${{ hosts }}", do: {service.inspect: {process: true}}}
requires:
  - cluster: {quorum: true}
steps:
  - id: each
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    steps:
      - id: live
        when: facts.unit.active and not host.log_level_needs_restart
        do: {etcd.log_level: {level: configured}}
      - id: override
        when: "'debug-log' in facts.unit.overrides or host.log_level_needs_restart and 'debug-log' in facts.unit.leases"
        do: {service.override: {name: debug-log, off: true}}
      - id: rolling
        when: "facts.unit.active and ('debug-log' in facts.unit.overrides or host.log_level_needs_restart and facts.unit.debug_until_restart)"
        steps:
          - id: hand_over
            when: host.voter and host.up
            do: {leader.move: {away_from: "${{ host }}"}}
          - id: restart
            do: {service.restart: {}}
            expect: [{service: {running: true, no_override: debug-log, runs_as_configured: [log-level]}}]
            within: 2m
          - id: back
            do: {wait: {}}
            expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
            within: 15m
