title: Undo run ${{ id }} on ${{ cluster.name }}
description: |
  Reverts the writes of a `restore-keys` run. Added keys are deleted, and overwritten or deleted keys get their previous values.
  A key that another client has changed since that run is skipped.
parameters:
  of: {type: text, help: The ID of the run to undo.}
  take_backup: {type: bool, default: true, help: Take a backup first if keys are overwritten or deleted.}
let:
  id: ${{ of }}
facts:
  keys:
    do:
      keys.compare:
        backup: ${{ of }}
        undo: true
        endpoint: ${{ cluster.voters | selectattr('up') | map(attribute='endpoint') | first | default(none) }}
briefing: facts.keys
requires:
  - cluster: {quorum: true}
  - room: {for: "${{ facts.keys.bytes }}"}
steps:
  # Say so if no key needs to be reverted.
  - {id: same, when: facts.keys.total == 0, do: {note: {text: Nothing to undo.}}}
  # Refuse objects that Kubernetes could not use.
  - id: objects
    when: facts.keys.objects
    include: parts/check-objects
    with:
      terminating: ${{ facts.keys.terminating }}
      unused: ${{ facts.keys.unused_encryption_keys }}
      taken: ${{ facts.keys.taken_addresses }}
  - id: backup
    phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
    when: take_backup and facts.keys.loses_values
    do: {backup.take: {purpose: before-undo}}
  - id: write
    phase:
      title: Revert the keys (${{ facts.keys.counts }})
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
