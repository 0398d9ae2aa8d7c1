title: Put keys of backup ${{ backup.name }} back into ${{ cluster.name }}
description: |
  Compares the keys of a backup with those of the running cluster, and writes what differs. Each transaction is carried out only if none of its keys
  has changed since the comparison; a key that another client has changed is left as it is, and reported. Keys that the backup lacks stay, unless
  they are to be deleted. Keys that belong to a lease, such as events, locks and elections, are temporary, and are left out.
parameters:
  backup: {type: backup, help: The backup.}
  prefix: {type: text, default: "''", help: Only keys that begin with this.}
  namespace: {type: text, default: "''", help: Only what this namespace of Kubernetes consists of.}
  key: {type: text, default: "''", help: Only this key.}
  delete_extra: {type: bool, default: false, help: Also delete the keys that the backup lacks.}
  leased: {type: bool, default: false, help: Also write keys that belong to a lease; they then stay until they are deleted.}
  take_backup: {type: bool, default: true, help: "Take and verify a backup first, if values are overwritten or deleted."}
let:
  voters: ${{ cluster.voters | selectattr('up') | map(attribute='endpoint') | list }}
facts:
  keys:
    do:
      keys.compare:
        backup: ${{ backup }}
        prefix: ${{ prefix }}
        namespace: ${{ namespace }}
        key: ${{ key }}
        delete_extra: ${{ delete_extra }}
        leased: ${{ leased }}
        endpoint: ${{ (voters + [none]) | first }}
requires:
  - cluster: {quorum: true}
  - backup: {is: "${{ backup }}", verified: true}
  - room: {for: "${{ facts.keys.bytes }}"}
steps:
  - {id: suspect, when: "backup.suspect != ''", do: {note: {text: "Warning: ${{ backup.suspect }}."}}}
  - id: same
    when: facts.keys.total == 0
    do: {note: {text: "Nothing differs. Keys compared: ${{ facts.keys.same }}."}}
  - id: leased
    when: facts.keys.leased > 0
    do: {note: {text: "Left out because they belong to a lease, and are temporary: ${{ facts.keys.leased }} keys."}}
  - id: kubernetes
    when: facts.keys.kubernetes
    do:
      note:
        text: >-
          Kubernetes acts on these objects as on new ones. It deletes an object whose owner does not exist any more or was created
          again: put the owner back as well.
        more:
          - if: ${{ facts.keys.without_namespace }}
            say: "These namespaces do not exist: ${{ facts.keys.without_namespace | join(', ') }}; put them back whole, with --namespace."
  # No older backup is removed after this one: it may be the one that is read.
  - id: backup
    title: Keep the present values
    when: take_backup and facts.keys.changed + facts.keys.removed > 0
    do: {backup.take: {purpose: before-restore-keys}}
  - id: write
    when: facts.keys.total > 0
    do:
      keys.restore:
        backup: ${{ backup }}
        list: ${{ facts.keys.list }}
        added: ${{ facts.keys.added }}
        changed: ${{ facts.keys.changed }}
        removed: ${{ facts.keys.removed }}
        bytes: ${{ facts.keys.bytes }}
