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
  replaced: ${{ facts.keys.changed + facts.keys.removed }}
  counts: add ${{ facts.keys.added }}, change ${{ facts.keys.changed }}, delete ${{ facts.keys.removed }}
  voters: ${{ cluster.voters | selectattr('up') | map(attribute='endpoint') | list }}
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
        endpoint: ${{ (voters + [none]) | first }}
requires:
  - cluster: {quorum: true}
  - room: {for: "${{ facts.keys.bytes }}"}
steps:
  # A file is verified when it is opened.
  - {id: source, when: backup is not none, include: parts/verified-backup, with: {backup: "${{ backup }}"}}
  - {id: suspect, when: "backup is not none and backup.suspect != ''", do: {plan.warn: {text: "Check the backup: ${{ backup.suspect }}."}}}
  - id: same
    when: facts.keys.total == 0 and facts.keys.written_since == 0
    do: {note: {text: "Nothing differs. Keys compared: ${{ facts.keys.same }}."}}
  - id: only_skipped
    when: facts.keys.total == 0 and facts.keys.written_since > 0
    do: {note: {text: "Nothing to write. ${{ facts.keys.warnings | first }}"}}
  - id: impact
    when: replaced > 0
    do: {plan.impact: {data_loss: "the current values of ${{ replaced }} ${{ 'key' if replaced == 1 else 'keys' }}"}}
  - id: leased
    when: facts.keys.leased > 0
    do: {plan.warn: {text: "Keys that belong to a lease are skipped (${{ facts.keys.leased }})."}}
  - id: kubernetes
    when: facts.keys.kubernetes and not facts.keys.objects
    do: {plan.warn: {text: Kubernetes deletes an object whose owner is gone or was recreated. Restore the owners too.}}
  - {id: findings, do: {plan.warn: {text: "${{ facts.keys.warnings }}"}}}
  - id: objects
    when: facts.keys.objects
    include: parts/check-objects
    with:
      terminating: ${{ facts.keys.terminating }}
      in_backup: ${{ facts.keys.terminating_in_backup }}
      unused: ${{ facts.keys.unused_encryption_keys }}
      taken: ${{ facts.keys.taken_addresses }}
  - id: namespaces
    when: facts.keys.kubernetes and facts.keys.without_namespace | length > 0
    do:
      plan.warn:
        text: "These namespaces do not exist: ${{ facts.keys.without_namespace | join(', ') }}. Restore each of them with --namespace."
  - id: result
    when: facts.keys.total > 0
    do: {plan.result: {text: "${{ 'Undid ' ~ changed if change else 'Restored keys from ' ~ origin }}"}}
  # No older backup is removed after this one: it may be the one that is read.
  - id: backup
    phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
    when: take_backup and replaced > 0
    do: {backup.take: {purpose: before-restore-keys}}
  - id: write
    phase:
      title: Write the keys (${{ counts }})${{ ' and verify them' if facts.keys.objects else '' }}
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
  - id: skipped
    when: facts.keys.written_since > 0
    do: {plan.next_step: {text: To revert the skipped keys too, command: "${{ facts.keys.overwrite_command }}"}}
  - id: undo
    when: facts.keys.total > 0
    do: {plan.next_step: {text: To undo the restore, command: "etcdops restore-keys --undo ${{ run.id }}"}}
