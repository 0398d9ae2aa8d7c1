title: Defragment ${{ members | names | join(', ') }}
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
    default: "cluster.members | rejectattr('down') | list"
    help: "The members to defragment (default: all healthy members)."
  min_gain: {type: number, default: 10, help: Skip members with less than this percentage of reclaimable space.}
  compact:
    type: bool
    default: "'NOSPACE' in cluster.alarms"
    help: Compact the key history first. Watches on older revisions must start over.
  recovering: {type: bool, default: false, help: Earlier steps of the same plan restore the quorum and save the key history.}
steps:
  - id: advice
    include: parts/advise-defrag
    with:
      members: ${{ members }}
      selected: ${{ selected }}
      min_gain: ${{ threshold }}
      measured: ${{ measured }}
      stoppable: ${{ stoppable }}
      compact: ${{ compact }}
      recovering: ${{ recovering }}
  - id: not_queried
    when: down | length > 0
    do: {plan.warn: {text: "Members that are down or could not be queried are skipped: ${{ down | join(', ') }}.", incomplete: true}}
  - id: not_stopped
    when: running_learners | length > 0
    do:
      plan.warn:
        text: >-
          Learners on unknown or unreachable hosts are skipped, because etcd cannot defragment a running learner:
          ${{ running_learners | join(', ') }}.
        incomplete: true

  - id: compact
    phase:
      title: Compact the key history
      running: Compacting the key history
      done: Compacted the key history
    for_each: members | sort(attribute=order)
    when: compact
    steps:
      - id: free
        # The history must not be discarded in vain.
        guard: [{defrag_room: {on: "${{ checked if is_first else [] }}", compacted: true}}]
        do: {etcd.compact: {member: "${{ item }}", keep: "${{ later_members }}"}}

  - id: each
    phase:
      title: Defragment ${{ item.name }}
      running: Defragmenting ${{ item.name }}
      done: Defragmented ${{ item.name }}
    for_each: members | rejectattr('learner') | sort(attribute='leads, name')
    when: item.db_free_percent >= threshold
    steps:
      - id: hand_over
        guard: [{defrag_room: {on: "${{ measured_host }}", compacted: "${{ compact }}"}}]
        do: {leader.move: {away_from: "${{ item }}"}}
      - id: defragment
        guard: [{defrag_room: {on: "${{ measured_host }}", compacted: "${{ compact }}"}}]
        do:
          etcd.defragment:
            member: ${{ item }}
            endpoint: ${{ item.endpoint }}
            host: "${{ item.host if item.host in measured else none }}"
            min_gain: ${{ threshold }}
      - id: back
        do: {wait: {}}
        expect: [{member: {is: "${{ item }}", healthy: true, caught_up: true}}]
        within: 15m
  - {id: offline, include: parts/defrag-learners, with: {learners: "${{ learners }}", measured: "${{ measured }}"}}

  - id: disarm
    phase:
      title: Disarm the NOSPACE alarm if it is active
      running: Disarming the NOSPACE alarm
      done: Cleared any NOSPACE alarm
    when: compact
    # Above the quota, etcd would raise the alarm again at the next write.
    guard: [{below_quota: {defragmented: true}}]
    do: {etcd.alarm_disarm: {alarm: nospace}}
  - id: result
    when: selected | length > 0
    do: {plan.result: {text: "Defragmented ${{ selected | join(', ') }}"}}

requires:
  - cluster: {quorum: "${{ not recovering }}"}
  - defrag_room: {on: "${{ [] if recovering else checked }}", compacted: "${{ compact }}"}
facts:
  disks:
    hosts: "${{ members | selectattr('host') | map(attribute='host') | list }}"
    unreachable: skip
    do: {service.inspect: {}}
  etcd:
    hosts: "${{ members | selectattr('learner') | selectattr('host') | map(attribute='host') | list }}"
    unreachable: skip
    do: {service.inspect: {by_unit: true}}
let:
  # The members that only the default has left out.
  down: "${{ [] if 'members' in run.given or recovering else cluster.members | selectattr('down') | names }}"
  # Members report the pages that a compaction frees with a delay, so none is skipped after one.
  threshold: ${{ 0 if compact else min_gain }}
  hosts: ${{ members | selectattr('db_free_percent', 'ge', threshold) | map(attribute='host') | list }}
  voters: ${{ members | selectattr('db_free_percent', 'ge', threshold) | rejectattr('learner') | list }}
  learners: ${{ members | selectattr('db_free_percent', 'ge', threshold) | selectattr('learner') | selectattr('host', 'in', stoppable) | list }}
  due: ${{ members | selectattr('db_free_percent', 'ge', threshold) | names }}
  running_learners: ${{ members | selectattr('learner') | rejectattr('host', 'in', stoppable) | names | select('in', due) | list }}
  selected: ${{ voters + learners }}
  stoppable: ${{ facts.etcd.all | selectattr('exists') | map(attribute='host') | list }}
  # The hosts whose free disk space is known.
  measured: ${{ facts.disks.all | selectattr('data_dir') | map(attribute='host') | list }}
  checked: ${{ hosts | select('in', measured) | list }}
  measured_host: ${{ [item.host] if item.host in measured else [] }}
  # Members that the same plan creates have no ID yet.
  order: ${{ 'name' if recovering else 'id' }}
  later_members: ${{ members | selectattr(order, 'gt', item[order]) | list | length }}
  is_first: ${{ later_members == members | length - 1 }}
