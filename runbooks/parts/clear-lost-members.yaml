title: Back up ${{ cluster.name }} and remove ${{ sequence.remove | join(', ') }}
description: |
  Removes the members that a recovery cannot bring back, after one backup for all of them.
parameters:
  sequence: {type: object, help: The sequence of `recover-full`.}
  without: {type: text, many: true, help: The abandoned hosts.}
  sent_away: {type: text, many: true, help: The hosts whose data directory stays in place until a later step sends it away.}
steps:
  # Back up the cluster.
  - {id: backup, include: backup, with: {copies: false, prune: false, purpose: before-recovery}}
  # Remove the members, one at a time.
  - id: each
    for_each: sequence.remove
    steps:
      # Remove the member, and fence its host.
      - id: out
        include: remove-member
        with:
          member: ${{ item }}
          take_backup: false
          tell: false
          recovering: ${{ sequence.quorum == 'start' }}
          abandon: ${{ item in without }}
          keep_data: ${{ item in sent_away }}
