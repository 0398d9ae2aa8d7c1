title: Check that ${{ backup.name }} may replace the data of ${{ cluster.name }}
description: |
  The backup must belong to this cluster, and the old cluster must not keep serving next to the restored one. Each old voter is either stopped
  and fenced, or declared dead and unreachable.
parameters:
  backup: {type: backup, help: The backup.}
  without: {type: text, many: true, default: "${{ [] }}", help: The abandoned hosts.}
facts:
  dead: {do: {recovery.dead: {copies_on: "${{ inventory.alive }}", backup: "${{ backup }}", known: "${{ cluster.known }}"}}}
requires:
  - backup:
      is: ${{ backup }}
      of_cluster: ${{ cluster.known_id }}
      of_members: ${{ cluster.known_peer_urls }}
      of_ids: ${{ cluster.known_member_ids }}
      known: ${{ cluster.known }}
  - strangers:
      on: ${{ inventory.alive }}
      backup: ${{ backup }}
      seen: ${{ cluster.known_members }}
      of_cluster: ${{ cluster.known_id }}
      without: ${{ without }}
      revision: ${{ cluster.revision }}
  - dead:
      hosts: ${{ run.dead }}
      asked_from: ${{ inventory.alive }}
      quorum: ${{ facts.dead.quorum }}
      members: ${{ facts.dead.members }}
steps: []
