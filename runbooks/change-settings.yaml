title: Change the settings of ${{ cluster.name }}
description: |
  Sets and removes settings of etcd on all members, one at a time, the leader last. Names and values
  are validated against each installed version first. Members that already run with the settings are
  skipped. If a member does not come back, its previous configuration is restored and the run stops.
parameters:
  set: {type: text, many: true, default: [], help: "The settings to set, as NAME=VALUE."}
  unset: {type: text, many: true, default: [], help: The names of the settings to remove.}
  start_timeout: {type: duration, default: 5m, help: The time that each member has to become healthy.}
facts:
  change: {do: {settings.compare: {hosts: "${{ cluster.hosts }}", set: "${{ set }}", unset: "${{ unset }}"}}}
briefing: facts.change
requires:
  - cluster: {healthy: true}
  - settings_valid: {on: "${{ cluster.hosts }}", set: "${{ set }}", unset: "${{ unset }}"}
  - bootstrap: {none_on: "${{ facts.change.hosts }}"}
steps:
  # Say so if no member needs a change.
  - id: nothing
    when: facts.change.hosts | length == 0
    do: {note: {text: "all members already run with these settings; nothing to do"}}
  # Change the members that do not run with the settings yet.
  - id: change
    when: facts.change.hosts | length > 0
    steps:
      # Keep configuration management from reverting the edits meanwhile.
      - id: rolling
        hosts: ${{ facts.change.hosts }}
        hold: {config.freeze: {at_most: 4h}}
        steps:
          - id: each
            phase:
              title: Reconfigure and restart ${{ item.name }}
              running: Reconfiguring ${{ item.name }}
              done: Reconfigured ${{ item.name }}
            for_each: cluster.hosts | sort(attribute='leads, name') | selectattr('name', 'in', facts.change.hosts)
            hosts: ${{ item }}
            steps:
              # Move leadership away, so that clients see no election.
              - id: hand_over
                when: host.voter
                do: {leader.move: {away_from: "${{ host }}"}}
              # Edit the configuration and restart etcd. Roll back if etcd does not become healthy.
              - id: apply
                do: {settings.apply: {set: "${{ set }}", unset: "${{ unset }}", start_timeout: "${{ start_timeout }}"}}
              # Wait until the member is healthy, has caught up, and is reachable by its peers.
              - {id: await, include: parts/await-member, with: {host: "${{ host }}"}}
      # A larger quota does not disarm the NOSPACE alarm.
      - id: disarm
        when: facts.change.raises_quota
        steps:
          # Advise disarming it if it may be active. etcd 3.3 does not report its alarms.
          - id: if_raised
            when: "'NOSPACE' in cluster.alarms or cluster.version is not none and cluster.version < '3.4'"
            do: {plan.next_step: {text: Disarm the NOSPACE alarm to allow writes, command: etcdops alarms disarm}}
