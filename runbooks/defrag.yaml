title: Defragment ${{ members | map(attribute='name') | join(', ') }}
description: |
  Gives the free pages of the database back to the disk, one member at a time, the leader last. Leadership is moved away from a member before its
  turn, and the next one is touched only when this one is healthy and has caught up. Members with little to gain are skipped.
  When the database has reached its quota, the history of the keys is dropped first, and the alarm is disarmed at the end if that made room.
  etcd writes the used part of the database into a new file next to it: a member whose disk has no room for that is not touched. etcd refuses to
  defragment a learner while it runs: on a host that the inventory knows it is stopped for it, which costs no vote.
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
    help: The members that are defragmented; default all that are healthy.
  min_gain: {type: number, default: 10, help: A member is skipped when less than this percentage of its database is free.}
  compact:
    type: bool
    default: "'NOSPACE' in cluster.alarms"
    help: Drop the history of all keys first; watches that are behind must start over.
let:
  reached: ${{ facts.etcd.all | selectattr('exists') | map(attribute='host') | list }}
  # Hosts that report how much room there is next to the database.
  measured: ${{ facts.disks.all | selectattr('data_dir') | map(attribute='host') | list }}
  least: ${{ 0 if compact else min_gain }}
  skipped: ${{ members | rejectattr('db_free_percent', 'ge', least) | map(attribute='name') | list }}
  gaining: ${{ members | selectattr('db_free_percent', 'ge', least) | map(attribute='host') | list }}
  voting: ${{ members | selectattr('db_free_percent', 'ge', least) | rejectattr('learner') | map(attribute='name') | list }}
  unmeasured: ${{ members | rejectattr('host', 'in', measured) | map(attribute='name') | select('in', voting) | list }}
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
  - cluster: {quorum: true}
  # A compaction makes the used part smaller: then only the guards below can decide.
  - defrag_room: {on: "${{ [] if compact else gaining | select('in', measured) | list }}"}
steps:
  - id: skipped
    when: skipped | length > 0
    do:
      note:
        text: >-
          Skipped, because less than ${{ least }} % of the database is free: ${{ skipped | join(', ') }}. To defragment them too:
          etcdops defrag ${{ skipped | map('quote') | join(' ') }} --min-gain 0
  - id: unmeasured
    when: unmeasured | length > 0
    do:
      note:
        text: >-
          Not checked, because the hosts cannot be asked: whether the disks of ${{ unmeasured | join(', ') }} have room for a second copy of the
          database. Without it etcd fills the disk.
  # A member reports freed pages late, so that after this none is skipped.
  - id: compact
    for_each: members | sort(attribute='id')
    when: compact
    steps:
      - id: free
        do: {etcd.compact: {member: "${{ item }}", keep: "${{ members | selectattr('id', 'gt', item.id) | list | length }}"}}
  - id: each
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
    for_each: members | selectattr('learner') | selectattr('host', 'in', reached) | selectattr('host', 'in', measured)
    when: compact or item.db_free_percent >= min_gain
    steps:
      - id: room
        do: {wait: {}}
        expect: [{defrag_room: {on: ["${{ item.host }}"]}}]
        within: 15s
  - id: learner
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
            title: Defragment the database of ${{ item.name }}, a learner that is stopped for it
            do:
              host.run:
                script: |
                  data=${{ facts.etcd.data_dir | quote }}
                  owner=$(stat -c %u "$data/member/snap/db") group=$(stat -c %g "$data/member/snap/db")
                  tool=$(command -v etcdutl || command -v etcdctl) || {
                    echo "there is neither etcdutl nor etcdctl here, and etcd cannot defragment a learner while it runs: install one" >&2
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
    for_each: members | selectattr('learner') | rejectattr('host', 'in', reached)
    steps:
      - id: why
        do:
          note:
            text: "${{ item.name }} is left as it is: etcd refuses to defragment a learner while it runs, and its host cannot be worked on"
  # etcd would raise the alarm again at the next write.
  - id: disarm
    when: compact
    guard: [{below_quota: {defragmented: true}}]
    do: {etcd.alarm_disarm: {alarm: nospace}}
