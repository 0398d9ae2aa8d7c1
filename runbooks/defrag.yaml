title: Defragment ${{ members | names | join(', ') }}
description: |
  Returns unused database space to the disk, one member at a time, the leader last. Leadership is
  moved away first, and each member must be healthy and caught up before the next one starts.
  Members with little reclaimable space are skipped. If the database has reached its quota, the key
  history is compacted first and the NOSPACE alarm is disarmed at the end. Each member needs disk
  space for a second copy of its database. etcd cannot defragment a running learner, so a learner is
  stopped and defragmented offline.
parameters:
  members:
    type: member
    many: true
    default: "cluster.members | rejectattr('down') | list"
    help: "The members to defragment (default: all healthy members)."
  min_gain: {type: number, default: 10, help: Skip members with less than this percentage of reclaimable space.}
  compact: {type: bool, default: "'NOSPACE' in cluster.alarms", help: Compact the key history first. Watches on older revisions must start over.}
  recovering: {type: bool, default: false, help: Earlier steps of the same plan restore the quorum and save the key history.}
facts:
  # Refuse a learner that its unit cannot stop.
  etcd:
    hosts: "${{ members | selectattr('learner') | selectattr('host') | map(attribute='host') | list }}"
    unreachable: skip
    do: {service.inspect: {by_unit: true}}
  selection:
    do:
      defrag.selection:
        members: ${{ members }}
        all: ${{ 'members' not in run.given }}
        min_gain: ${{ min_gain }}
        compact: ${{ compact }}
        recovering: ${{ recovering }}
briefing: facts.selection
let:
  # The host of the current member, if its free disk space is known.
  measured_host: ${{ item.host if item.host in facts.selection.measured else none }}
requires:
  - cluster: {quorum: "${{ not recovering }}"}
  - defrag_room: {on: "${{ [] if recovering else facts.selection.checked }}", compacted: "${{ compact }}"}
steps:
  # If no member is defragmented, say why.
  - id: advice
    include: parts/advise-defrag
    with: {members: "${{ members }}", min_gain: "${{ min_gain }}", compact: "${{ compact }}", recovering: "${{ recovering }}"}

  - id: compact
    phase:
      title: Compact the key history
      running: Compacting the key history
      done: Compacted the key history
    for_each: facts.selection.compaction_order
    when: compact
    steps:
      # Wait for each member to free its pages. Check the disk space first, so that the history is not discarded in vain.
      - id: free
        guard: [{defrag_room: {on: "${{ facts.selection.compactions[item].checked }}", compacted: true}}]
        do: {etcd.compact: {member: "${{ item }}", keep: "${{ facts.selection.compactions[item].keep }}"}}

  - id: each
    phase:
      title: Defragment ${{ item.name }}
      running: Defragmenting ${{ item.name }}
      done: Defragmented ${{ item.name }}
    for_each: members | rejectattr('learner') | sort(attribute='leads, name')
    when: item.id not in facts.selection.skipped
    steps:
      # Move leadership away, because the member blocks while it is defragmented.
      - id: hand_over
        guard: [{defrag_room: {on: "${{ [measured_host] if measured_host else [] }}", compacted: "${{ compact }}"}}]
        do: {leader.move: {away_from: "${{ item }}"}}
      # Rewrite the database, which needs disk space for a second copy.
      - id: defragment
        guard: [{defrag_room: {on: "${{ [measured_host] if measured_host else [] }}", compacted: "${{ compact }}"}}]
        do:
          etcd.defragment:
            member: ${{ item }}
            endpoint: ${{ item.endpoint }}
            host: ${{ measured_host }}
            min_gain: ${{ facts.selection.min_gain }}
      # Wait until the member is healthy and has caught up.
      - id: back
        do: {wait: {}}
        expect: [{member: {is: "${{ item }}", healthy: true, caught_up: true}}]
        within: 15m

  # Stop each learner, and defragment it offline.
  - id: offline
    include: parts/defrag-learners
    with: {learners: "${{ facts.selection.learners }}", measured: "${{ facts.selection.measured }}"}

  - id: disarm
    phase:
      title: Disarm the NOSPACE alarm if it is active
      running: Disarming the NOSPACE alarm
      done: Cleared any NOSPACE alarm
    when: compact
    # Above the quota, etcd would raise the alarm again at the next write.
    guard: [{below_quota: {defragmented: true}}]
    do: {etcd.alarm_disarm: {alarm: nospace}}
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
    - "etcdops defrag --install-timer 1d"
