title: Back up ${{ cluster.name }}
description: |
  Streams a snapshot from a healthy member into the library, at least as new as a read that all agree on just before, and verifies it.
  Afterwards the inventory's rules say which older backups go, and the copies away from this machine are brought up to date.
parameters:
  boot: {type: bool, default: false, help: Prove it also by starting a throw-away etcd from it.}
  copies: {type: bool, default: inventory.has_copies, help: Also bring the copies away from this machine up to date.}
  purpose: {type: text, default: "''", help: "The end of the backup's name, such as before-upgrade (default: snapshot)."}
steps:
  - {id: take, do: {backup.take: {purpose: "${{ purpose }}"}}}
  - {id: verify, do: {backup.verify: {backup: "${{ steps.take.name }}", boot: "${{ boot }}"}}, timeout: 1h}
  - {id: prune, when: inventory.has_retention, do: {backup.prune: {}}}
  - {id: copies, when: copies, do: {backup.send: {}}, timeout: 12h}
