title: Advise on the defragmentation of ${{ cluster.name }}
description: |
  Names the members that are skipped, and warns about the effects of compaction and defragmentation.
parameters:
  members: {type: member, many: true, help: The requested members.}
  selected: {type: member, many: true, help: The members that are defragmented.}
  min_gain: {type: number, help: The percentage of reclaimable space below which a member is skipped.}
  measured: {type: text, many: true, help: The hosts whose free disk space is known.}
  stoppable: {type: text, many: true, help: The hosts on which a learner can be stopped.}
  compact: {type: bool, help: The key history is compacted first.}
  recovering: {type: bool, help: An earlier step has saved the key history.}
steps:
  - id: nothing
    when: not compact and selected | length == 0 and skipped | length > 0
    do: {note: {text: "Less than ${{ min_gain }}% is reclaimable on ${{ skipped | join(', ') }}; nothing to do"}}
  - id: only_learners
    when: not compact and selected | length == 0 and unreachable_learners | length > 0
    do: {note: {text: "Cannot defragment a learner on an unknown or unreachable host: ${{ unreachable_learners | join(', ') }}"}}
  - id: skipped
    when: skipped | length > 0
    do:
      plan.warn:
        text: "Members with less than ${{ min_gain }}% reclaimable space are skipped: ${{ skipped | join(', ') }}."
  - id: unmeasured
    when: unmeasured | length > 0
    do:
      plan.warn:
        text: >-
          Free disk space on ${{ unmeasured | join(', ') }} could not be checked. Without space for a second copy
          of the database, etcd fills the disk.
  - id: blocks
    when: voters | length > 0
    do: {plan.warn: {text: "A member does not serve clients while it is being defragmented."}}
  - id: history
    when: compact and not recovering
    do:
      plan.warn:
        text: "Compaction discards the key history, which is needed to undo deletions. To save it first: etcdops history"
  - id: rest
    when: skipped | length > 0
    do:
      plan.next_step:
        text: "To defragment the skipped members anyway"
        command: "etcdops defrag ${{ skipped | map('quote') | join(' ') }} --min-gain 0"
let:
  voters: ${{ selected | rejectattr('learner') | names }}
  skipped: ${{ members | rejectattr('db_free_percent', 'ge', min_gain) | names }}
  unmeasured: ${{ selected | rejectattr('learner') | rejectattr('host', 'in', measured) | names }}
  unreachable_learners: ${{ members | selectattr('learner') | rejectattr('host', 'in', stoppable) | names }}
