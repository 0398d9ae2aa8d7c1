title: ${{ 'Replace' if replace else 'Restart' }} the broken member on ${{ member.host }}
description: |
  The run of `converge --repair`. It takes a backup, and then restarts or replaces one member.
  Before and after the backup, it checks under the lock that the member is still broken, that nobody
  has stopped it, and that the cluster has all its writes.
parameters:
  member: {type: member, suggest: cluster.members | rejectattr('up') | first, help: The broken member.}
  replace: {type: bool, default: false, help: Replace the member. Otherwise it is restarted.}
  hangs: {type: bool, default: false, help: The member's process still runs and does not respond.}
  host: {type: host, default: member.host, help: The host for the new member.}
  unreachable: {type: bool, default: false, help: The member's host is unreachable.}
  progress: {type: text, default: "''", help: The member's progress when it was found broken.}
  ended_stop: {type: text, default: "''", help: A run of `stop` after which the member has served again.}
requires:
  - repairable: &repairable
      member: ${{ member.id }}
      host: ${{ host }}
      unreachable: ${{ unreachable }}
      progress: ${{ progress }}
      ended_stop: ${{ ended_stop }}
  - bootstrap: {none_on: "${{ [] if replace else [member.host] }}"}
steps:
  - id: check
    phase: &backup {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
    title: Check under the lock that ${{ member.host }} still needs the repair
    do: {wait: {}}
    expect: [{repairable: *repairable}]
    within: 5s

  # Nobody reads this plan, so it deletes no backups.
  - id: backup
    phase: *backup
    include: backup
    with: {copies: false, prune: false, purpose: "before-repair-${{ member.host }}"}

  # A start does nothing to a member that has recovered meanwhile.
  - id: recheck
    phase: *backup
    title: Check that nothing has changed on ${{ member.host }} during the backup
    if_stuck: if the member no longer needs this repair, abandon the run
    do: {wait: {}}
    expect:
      - repairable:
          member: ${{ member.id }}
          host: ${{ host }}
          unreachable: ${{ unreachable }}
          progress: ${{ progress }}
          ended_stop: ${{ ended_stop }}
          or_healthy: ${{ not replace and not hangs }}
    within: 30s

  # Unlike the runbook `start`, this thaws no configuration management.
  - id: restart
    phase:
      title: Restart etcd on ${{ member.host }}
      running: Restarting etcd on ${{ member.host }}
      done: Restarted etcd on ${{ member.host }}
    when: not replace
    hosts: ${{ member.host }}
    steps:
      # Replace a process that hangs.
      - {id: hung, when: hangs, include: restart, with: {hosts: "${{ [member.host] }}"}}
      # Start etcd, and verify that it runs.
      - {id: start, do: {service.start: {}}, expect: [{service: {running: true}}], within: 2m}
      # Wait until the member is healthy, has caught up, and is reachable by its peers.
      - {id: await, include: parts/await-member, with: {host: "${{ member.host }}"}}
      # Report the result.
      - {id: restarted, do: {plan.result: {text: "Restarted etcd on ${{ member.host }}"}}}

  # Replace a member that has lost its data or its host.
  - id: replacement
    when: replace
    steps:
      # The backup has been taken.
      - {id: replace, include: replace-member, with: {member: "${{ member }}", host: "${{ host }}", take_backup: false}}
      # Report the result.
      - id: replaced
        do: {plan.result: {text: "Replaced ${{ member.host }} with ${{ 'a new member' if host.name == member.host else host.name }}"}}
