title: ${{ 'Undo ' ~ changed ~ ' in' if change else 'Restore keys from ' ~ origin ~ ' into' }} ${{ cluster.name }}
description: |
  Compares the keys in a backup with those in the live cluster, and writes the differences. A key that another client changes after the
  comparison is skipped and reported. Keys that are not in the backup are kept, unless `delete_extra` is set.
  With `change`, only the keys of one row of `history` are reverted, and keys that were written since are skipped.
  Keys with a lease, such as events, locks and elections, are skipped by default.
  Kubernetes objects are written after their namespaces, CRDs and owners, and are verified afterwards.
parameters:
  backup: {type: backup, default: none, help: The backup to restore keys from.}
  file: {type: text, default: "''", help: "The absolute path of a snapshot file, instead of `backup`."}
  revision: {type: number, default: none, help: "Read the backup as of this revision (default: its last)."}
  change: {type: number, default: none, help: Revert only the change that `history` lists at this revision.}
  overwrite: {type: bool, default: false, help: "With `change`, also revert the keys that were written since."}
  single: {type: bool, default: false, help: "With `change`, revert only the transaction at that revision."}
  partial: {type: bool, default: false, help: "With `change`, allow reverting only some keys of a transaction."}
  prefix: {type: text, default: "''", help: Restore only keys with this prefix.}
  namespace: {type: text, default: "''", help: Restore only this Kubernetes namespace and its objects.}
  key: {type: text, default: "''", help: Restore only this key.}
  escaped: {type: bool, default: false, help: 'Always read `\xNN` in `key` and `prefix` as an escape.'}
  delete_extra: {type: bool, default: false, help: Also delete keys that are not in the backup.}
  leased: {type: bool, default: false, help: Also restore keys that had a lease. They are written without one and do not expire.}
  take_backup: {type: bool, default: true, help: Take a backup first if keys are overwritten or deleted.}
let:
  source: ${{ backup.name if backup else file }}
  origin: backup ${{ source }}${{ ' at revision ' ~ revision if revision else '' }}
  changed: the change at revision ${{ change }}
facts:
  keys:
    do:
      keys.compare:
        backup: ${{ source }}
        revision: ${{ revision }}
        change: ${{ change }}
        overwrite: ${{ overwrite }}
        single: ${{ single }}
        partial: ${{ partial }}
        prefix: ${{ prefix }}
        namespace: ${{ namespace }}
        key: ${{ key }}
        escaped: ${{ escaped }}
        delete_extra: ${{ delete_extra }}
        leased: ${{ leased }}
        advise: true
        endpoint: ${{ cluster.voters | selectattr('up') | map(attribute='endpoint') | first | default(none) }}
briefing: facts.keys
requires:
  - cluster: {quorum: true}
  - room: {for: "${{ facts.keys.bytes }}"}
steps:
  # Refuse a backup that is not verified. A file is verified when it is opened.
  - {id: source, when: backup is not none, include: parts/verified-backup, with: {backup: "${{ backup }}"}}
  # Say so if all keys are equal.
  - id: same
    when: facts.keys.total == 0 and facts.keys.written_since == 0
    do: {note: {text: "Nothing differs. Keys compared: ${{ facts.keys.same }}."}}
  # Say so if the only keys that differ were written after the change.
  - id: only_skipped
    when: facts.keys.total == 0 and facts.keys.written_since > 0
    do: {note: {text: "Nothing to write. ${{ facts.keys.skipped }}"}}
  # Refuse objects that Kubernetes could not use.
  - id: objects
    when: facts.keys.objects
    include: parts/check-objects
    with:
      terminating: ${{ facts.keys.terminating }}
      in_backup: ${{ facts.keys.terminating_in_backup }}
      unused: ${{ facts.keys.unused_encryption_keys }}
      taken: ${{ facts.keys.taken_addresses }}
  # No older backup is removed after this one: it may be the one that is read.
  - id: backup
    phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
    when: take_backup and facts.keys.loses_values
    do: {backup.take: {purpose: before-restore-keys}}
  - id: write
    phase:
      title: Write the keys (${{ facts.keys.counts }})${{ ' and verify them' if facts.keys.objects else '' }}
      running: Writing the keys${{ ' and verifying them after 10s' if facts.keys.objects else '' }}
      done: Wrote the keys
    when: facts.keys.total > 0
    do:
      keys.restore:
        backup: ${{ source }}
        revision: ${{ revision }}
        list: ${{ facts.keys.list }}
        added: ${{ facts.keys.added }}
        changed: ${{ facts.keys.changed }}
        removed: ${{ facts.keys.removed }}
        bytes: ${{ facts.keys.bytes }}
