title: Defragment the full database of ${{ cluster.name }}
description: |
  Compacts and defragments the members that a recovery has brought back so far, and disarms the alarm NOSPACE.
parameters:
  take_backup: {type: bool, default: false, help: No earlier step has saved the key history.}
steps:
  - id: full
    phase:
      title: Compact and defragment the full database
      running: Defragmenting the full database
      done: Compacted and defragmented the full database
    steps:
      # Back up the key history, which the compaction deletes.
      - {id: history, when: take_backup, include: backup, with: {copies: false, prune: false, purpose: before-recovery}}
      # Compact the history, defragment each member, and disarm the alarm.
      - {id: defrag, include: defrag, with: {compact: true, recovering: true}}
