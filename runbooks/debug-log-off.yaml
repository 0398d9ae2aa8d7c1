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
  # Refuse a host that is unreachable, lacks the etcd service, or hides the settings of its process.
  unit: {hosts: "${{ hosts }}", do: {service.inspect: {process: true, required: true}}}
  work: {do: {debug_log.deactivation: {hosts: "${{ hosts }}"}}}
briefing: facts.work
requires:
  - cluster: {quorum: true}
steps:
  # One host at a time, the leader last.
  - id: each
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    steps:
      - id: live
        phase:
          title: Restore the configured log level of ${{ host.name }}
          running: Restoring the configured log level of ${{ host.name }}
          done: Restored the configured log level of ${{ host.name }}
        when: host.name in facts.work.live
        do: {etcd.log_level: {level: configured}}
      - id: override
        phase:
          title: Remove the debug override from ${{ host.name }}
          running: Removing the debug override from ${{ host.name }}
          done: Removed the debug override from ${{ host.name }}
        when: host.name in facts.work.overridden
        do: {service.override: {name: debug-log, off: true}}
      - id: rolling
        phase:
          title: Restart etcd on ${{ host.name }}
          running: Restarting etcd on ${{ host.name }}
          done: Restarted etcd on ${{ host.name }}
        when: host.name in facts.work.restarted
        steps:
          # Move leadership away, so that clients see no election.
          - id: hand_over
            when: host.voter and host.up
            do: {leader.move: {away_from: "${{ host }}"}}
          # Restart etcd, and verify that it runs with the configured level.
          - id: restart
            do: {service.restart: {}}
            expect: [{service: {running: true, no_override: debug-log, runs_as_configured: [log-level]}}]
            within: 2m
          # Wait until the member is healthy, has caught up, and is reachable by its peers.
          - {id: back, include: parts/await-member, with: {host: "${{ host }}"}}
