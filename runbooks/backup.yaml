title: Back up ${{ cluster.name }}
description: |
  Saves a snapshot of a healthy member in the backup store and verifies it. The snapshot includes every write that was acknowledged before it
  began. Afterwards the retention rules are applied, and backups are synced to off-site storage.
parameters:
  boot: {type: bool, default: false, help: Also verify the backup by starting a temporary etcd from it.}
  copies: {type: bool, default: inventory.has_copies, help: Also sync backups to off-site storage.}
  prune: {type: bool, default: inventory.has_retention, help: Also apply the retention rules.}
  purpose: {type: text, default: "''", help: "The end of the backup's name, such as before-upgrade (default: snapshot)."}
  without_quorum: {type: bool, default: false, help: "If quorum is lost, save a remaining member and apply no retention rules."}
steps:
  - id: take
    phase: {title: Take a snapshot, running: Taking a snapshot, done: Took a snapshot}
    do: {backup.take: {purpose: "${{ purpose }}", without_quorum: "${{ without_quorum }}"}}
  - id: verify
    phase: {title: Verify the backup, running: Verifying the backup, done: Verified the backup}
    do: {backup.verify: {backup: "${{ steps.take.name }}", boot: "${{ boot }}"}}
    timeout: 1h
  - id: prune
    phase: {title: Apply the retention rules, running: Applying the retention rules, done: Applied the retention rules}
    when: prune and not without_quorum
    do: {backup.prune: {}}
  - id: copies
    phase: {title: Sync backups to off-site storage, running: Syncing backups to off-site storage, done: Synced backups to off-site storage}
    when: copies
    do: {backup.send: {}}
    timeout: 12h
  # Print the result.
  - {id: result, do: {plan.result: {text: "Backed up ${{ cluster.name }}"}}}
