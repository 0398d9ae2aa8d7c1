title: Undo run ${{ id }} on ${{ cluster.name }}
description: |
  Reverts the writes of a `restore-keys` run. Added keys are deleted, and overwritten or deleted keys get their previous values.
  A key that another client has changed since that run is skipped.
parameters:
  of: {type: text, help: The ID of the run to undo.}
  take_backup: {type: bool, default: true, help: Take a backup first if keys are overwritten or deleted.}
let:
  id: ${{ of }}
  replaced: ${{ facts.keys.changed + facts.keys.removed }}
  counts: add ${{ facts.keys.added }}, change ${{ facts.keys.changed }}, delete ${{ facts.keys.removed }}
  voters: ${{ cluster.voters | selectattr('up') | map(attribute='endpoint') | list }}
facts:
  keys: {do: {keys.compare: {backup: "${{ of }}", undo: true, endpoint: "${{ (voters + [none]) | first }}"}}}
requires:
  - cluster: {quorum: true}
  - room: {for: "${{ facts.keys.bytes }}"}
steps:
  - {id: same, when: facts.keys.total == 0, do: {note: {text: Nothing to undo.}}}
  - {id: findings, do: {plan.warn: {text: "${{ facts.keys.warnings }}"}}}
  - id: objects
    when: facts.keys.objects
    include: parts/check-objects
    with:
      terminating: ${{ facts.keys.terminating }}
      unused: ${{ facts.keys.unused_encryption_keys }}
      taken: ${{ facts.keys.taken_addresses }}
  - id: impact
    when: replaced > 0
    do: {plan.impact: {data_loss: "the restored values of ${{ replaced }} ${{ 'key' if replaced == 1 else 'keys' }}"}}
  - id: backup
    phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
    when: take_backup and replaced > 0
    do: {backup.take: {purpose: before-undo}}
  - id: write
    phase:
      title: Revert the keys (${{ counts }})
      running: Reverting the keys
      done: Reverted the keys
    when: facts.keys.total > 0
    do:
      keys.restore:
        backup: ${{ of }}
        undo: true
        list: ${{ facts.keys.list }}
        added: ${{ facts.keys.added }}
        changed: ${{ facts.keys.changed }}
        removed: ${{ facts.keys.removed }}
        bytes: ${{ facts.keys.bytes }}
  - {id: result, when: facts.keys.total > 0, do: {plan.result: {text: "Undid run ${{ of }}"}}}
  - id: redo
    when: facts.keys.total > 0
    do: {plan.next_step: {text: To revert this undo, command: "etcdops restore-keys --undo ${{ run.id }}"}}
