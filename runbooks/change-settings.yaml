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
let:
  changed: ${{ facts.change.hosts }}
requires:
  - cluster: {healthy: true}
  - settings_valid: {on: "${{ cluster.hosts }}", set: "${{ set }}", unset: "${{ unset }}"}
  - bootstrap: {none_on: "${{ changed }}"}
steps:
  - id: nothing
    when: changed | length == 0
    do: {note: {text: "all members already run with these settings; nothing to do"}}
  - id: change
    when: changed | length > 0
    steps:
      - {id: diff, do: {plan.diff: {lines: "${{ facts.change.diff }}"}}}
      - {id: warn, do: {plan.warn: {text: "${{ facts.change.warnings }}"}}}
      - id: rolling
        hosts: ${{ changed }}
        hold: {config.freeze: {at_most: 4h}}
        steps:
          - id: each
            phase:
              title: Reconfigure and restart ${{ item.name }}
              running: Reconfiguring ${{ item.name }}
              done: Reconfigured ${{ item.name }}
            for_each: cluster.hosts | sort(attribute='leads, name') | selectattr('name', 'in', changed)
            hosts: ${{ item }}
            steps:
              - id: hand_over
                when: host.voter
                do: {leader.move: {away_from: "${{ host }}"}}
              - id: apply
                do: {settings.apply: {set: "${{ set }}", unset: "${{ unset }}", start_timeout: "${{ start_timeout }}"}}
              - {id: await, include: parts/await-member, with: {host: "${{ host }}"}}
      - {id: result, do: {plan.result: {text: "Changed ${{ facts.change.names }}"}}}
      - id: disarm
        when: facts.change.raises_quota
        steps:
          - id: if_raised
            # etcd 3.3 does not report its alarms.
            when: "'NOSPACE' in cluster.alarms or cluster.version is not none and cluster.version < '3.4'"
            do: {plan.next_step: {text: Disarm the NOSPACE alarm to allow writes, command: etcdops alarms disarm}}
      - id: kubeadm
        when: facts.change.static_pods
        do:
          plan.next_step:
            text: Make the same change in etcd.local.extraArgs of kubeadm, or 'kubeadm upgrade' reverts it.
      - id: elsewhere
        when: not facts.change.static_pods
        do: {plan.next_step: {text: Make the same change in your configuration management and on spare hosts.}}
