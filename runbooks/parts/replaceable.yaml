title: Check that ${{ backup.name }} may replace the data of ${{ cluster.name }}
description: |
  The backup must belong to this cluster, and the old cluster must not keep serving next to the restored one. Each old voter is either stopped
  and fenced, or declared dead and unreachable.
parameters:
  backup: {type: backup, help: The backup.}
  without: {type: text, many: true, default: "${{ [] }}", help: The abandoned hosts.}
facts:
  dead: {do: {recovery.dead: {backup: "${{ backup }}"}}}
requires:
  - backup:
      is: ${{ backup }}
      of_cluster: ${{ cluster.known_id }}
      of_members: ${{ cluster.known_peer_urls }}
      of_ids: ${{ cluster.known_member_ids }}
      known: ${{ cluster.known }}
  - strangers:
      backup: ${{ backup }}
      seen: ${{ cluster.known_members }}
      of_cluster: ${{ cluster.known_id }}
      without: ${{ without }}
      revision: ${{ cluster.revision }}
  - dead: {quorum: "${{ facts.dead.quorum }}", members: "${{ facts.dead.members }}"}
steps: []
