title: Defragment ${{ members | map(attribute='name') | join(', ') }}
description: |
  Returns unused database space to the disk, one member at a time, the leader last. Leadership is
  moved away first, and each member must be healthy and caught up before the next one starts.
  Members with little reclaimable space are skipped. If the database has reached its quota, the key
  history is compacted first and the NOSPACE alarm is disarmed at the end. Each member needs disk
  space for a second copy of its database. etcd cannot defragment a running learner, so a learner is
  stopped and defragmented offline.
command:
  name: defrag
  about: Defragment members one at a time to reclaim disk space
  position: 8
  arguments:
    - {parameter: members, value: MEMBER, help: "Names, hosts or IDs of members (default: all healthy members)"}
    - {parameter: min_gain, flag: min-gain, value: PERCENT, most: 100, help: "Skip members with less reclaimable space than this"}
    - {parameter: compact, flag: compact, help: "Compact key history first (automatic if the database is full)"}
  examples:
    - "etcdops defrag                           # all members, leader last"
    - "etcdops defrag etcd-2 --min-gain 30"
    - "etcdops defrag --compact --plan"
parameters:
  members:
    type: member
    many: true
    default: "cluster.members | selectattr('up') | list"
    help: "The members to defragment (default: all healthy members)."
  min_gain: {type: number, default: 10, help: Skip members with less than this percentage of reclaimable space.}
  compact:
    type: bool
    default: "'NOSPACE' in cluster.alarms"
    help: Compact the key history first. Watches on older revisions must start over.
  recovering: {type: bool, default: false, help: Earlier steps of the same plan restore the quorum and save the key history.}
let:
  # Members that the same plan creates have no ID yet.
  order: ${{ 'name' if recovering else 'id' }}
  reached: ${{ facts.etcd.all | selectattr('exists') | map(attribute='host') | list }}
  # Hosts that report how much room there is next to the database.
  measured: ${{ facts.disks.all | selectattr('data_dir') | map(attribute='host') | list }}
  least: ${{ 0 if compact else min_gain }}
  skipped: ${{ members | rejectattr('db_free_percent', 'ge', least) | map(attribute='name') | list }}
  gaining: ${{ members | selectattr('db_free_percent', 'ge', least) | map(attribute='host') | list }}
  voting: ${{ members | selectattr('db_free_percent', 'ge', least) | rejectattr('learner') | map(attribute='name') | list }}
  unmeasured: ${{ members | rejectattr('host', 'in', measured) | map(attribute='name') | select('in', voting) | list }}
  left_out: ${{ members | selectattr('learner') | rejectattr('host', 'in', reached) | map(attribute='name') | list }}
  chosen: ${{ members | map(attribute='name') | reject('in', skipped + left_out) | list }}
facts:
  disks:
    hosts: "${{ members | selectattr('host') | map(attribute='host') | list }}"
    unreachable: skip
    do: {service.inspect: {}}
  etcd:
    hosts: "${{ members | selectattr('learner') | selectattr('host') | map(attribute='host') | list }}"
    unreachable: skip
    do: {service.inspect: {by_unit: true}}
requires:
  - cluster: {quorum: "${{ not recovering }}"}
  # A compaction makes the used part smaller: then only the guards below can decide.
  - defrag_room: {on: "${{ [] if compact else gaining | select('in', measured) | list }}"}
steps:
  - id: nothing
    when: not compact and chosen | length == 0 and skipped | length > 0
    do: {note: {text: "Less than ${{ least }}% is reclaimable on ${{ skipped | join(', ') }}; nothing to do"}}
  - id: only_learners
    when: not compact and chosen | length == 0 and left_out | length > 0
    do: {note: {text: "Cannot defragment a learner on an unknown or unreachable host: ${{ left_out | join(', ') }}"}}
  - id: skipped
    when: skipped | length > 0
    do:
      plan.warn:
        text: "Members with less than ${{ least }}% reclaimable space are skipped: ${{ skipped | join(', ') }}."
  - id: unmeasured
    when: unmeasured | length > 0
    do:
      plan.warn:
        text: >-
          Free disk space on ${{ unmeasured | join(', ') }} could not be checked. Without space for a second copy
          of the database, etcd fills the disk.
  - id: blocks
    when: voting | length > 0
    do: {plan.warn: {text: "A member does not serve clients while it is being defragmented."}}
  - id: history
    when: compact and not recovering
    do:
      plan.warn:
        text: "Compaction discards the key history, which is needed to undo deletions. To save it first: etcdops history"
  # A member reports freed pages late, so that after this none is skipped.
  - id: compact
    phase:
      title: Compact the key history
      running: Compacting the key history
      done: Compacted the key history
    for_each: members | sort(attribute=order)
    when: compact
    steps:
      - id: free
        do: {etcd.compact: {member: "${{ item }}", keep: "${{ members | selectattr(order, 'gt', item[order]) | list | length }}"}}
  - id: each
    phase:
      title: Defragment ${{ item.name }}
      running: Defragmenting ${{ item.name }}
      done: Defragmented ${{ item.name }}
    for_each: members | rejectattr('learner') | sort(attribute='leads, name')
    when: compact or item.db_free_percent >= min_gain
    steps:
      - id: hand_over
        guard: [{defrag_room: {on: "${{ [item.host] if item.host in measured else [] }}"}}]
        do: {leader.move: {away_from: "${{ item }}"}}
      - id: defragment
        guard: [{defrag_room: {on: "${{ [item.host] if item.host in measured else [] }}"}}]
        do:
          etcd.defragment:
            member: ${{ item }}
            endpoint: ${{ item.endpoint }}
            host: "${{ item.host if item.host in measured else none }}"
            min_gain: "${{ 0 if compact else min_gain }}"
      - id: back
        do: {wait: {}}
        expect: [{member: {is: "${{ item }}", healthy: true, caught_up: true}}]
        within: 15m
  # Before its etcd is stopped.
  - id: learner_room
    phase:
      title: Check disk space for the learners
      running: Checking disk space for the learners
      done: Checked disk space for the learners
    for_each: members | selectattr('learner') | selectattr('host', 'in', reached) | selectattr('host', 'in', measured)
    when: compact or item.db_free_percent >= min_gain
    steps:
      - id: room
        do: {wait: {}}
        expect: [{defrag_room: {on: ["${{ item.host }}"]}}]
        within: 15s
  - id: learner
    phase:
      title: Stop the learner ${{ item.name }} and defragment it offline
      running: Defragmenting the learner ${{ item.name }}
      done: Defragmented the learner ${{ item.name }}
    for_each: members | selectattr('learner') | selectattr('host', 'in', reached)
    when: compact or item.db_free_percent >= min_gain
    hosts: ${{ item.host }}
    hold: {config.freeze: {at_most: 2h}}
    steps:
      - id: stopped
        # Longer than the rewriting may take: an etcd that starts meanwhile would keep the old file open.
        hold: {service.stop: {start_again_after: 2h}}
        steps:
          - id: rewrite
            title: Defragment the stopped learner ${{ item.name }}
            do:
              host.run:
                script: |
                  data=${{ facts.etcd.data_dir | quote }}
                  owner=$(stat -c %u "$data/member/snap/db") group=$(stat -c %g "$data/member/snap/db")
                  tool=$(command -v etcdutl || command -v etcdctl) || {
                    echo "cannot defragment a learner offline: neither etcdutl nor etcdctl is installed" >&2
                    exit 1
                  }
                  ETCDCTL_API=3 setpriv --reuid="$owner" --regid="$group" --clear-groups "$tool" defrag --data-dir "$data" && exit 0
                  rm -f -- "$data"/member/snap/db.tmp.*
                  exit 1
                repeatable: true
            timeout: 1h
      - id: caught_up
        do: {wait: {}}
        expect: [{member: {is: "${{ item }}", healthy: true, caught_up: true}}]
        within: 15m
  - id: left
    when: left_out | length > 0
    do:
      plan.warn:
        text: >-
          Learners on unknown or unreachable hosts are skipped, because etcd cannot defragment a running learner:
          ${{ left_out | join(', ') }}.
  # etcd would raise the alarm again at the next write.
  - id: disarm
    phase:
      title: Disarm the NOSPACE alarm if it is active
      running: Disarming the NOSPACE alarm
      done: Cleared any NOSPACE alarm
    when: compact
    guard: [{below_quota: {defragmented: true}}]
    do: {etcd.alarm_disarm: {alarm: nospace}}
  - id: result
    when: chosen | length > 0
    do: {plan.result: {text: "Defragmented ${{ chosen | join(', ') }}"}}
  - id: rest
    when: skipped | length > 0
    do:
      plan.next_step:
        text: "To defragment the skipped members anyway"
        command: "etcdops defrag ${{ skipped | map('quote') | join(' ') }} --min-gain 0"
