title: Check that ${{ cluster.name }} can be rebuilt from ${{ rebuild.survivor }}
description: |
  No host may have newer data than the survivor. Also checks the disks and certificates, and the survivor's service, version, clock and quota.
parameters:
  rebuild: {type: object, help: The output of `recovery.from_survivor`.}
  defragment: {type: bool, help: "The database is defragmented, so it may exceed the quota at first."}
facts:
  dead: {do: {recovery.dead: {}}}
requires:
  # Space for the survivor's archive, on its host and in the backup store, and for the journal on each host.
  - disk: {of: ["${{ rebuild.survivor }}"], own: "${{ rebuild.own_space }}", library: "${{ rebuild.copy_size }}"}
  - disk: {of: "${{ rebuild.stopped }}", own: 1MiB}
  - newest:
      is: ${{ rebuild.survivor }}
      dead: ${{ run.dead }}
      members: ${{ facts.dead.members }}
      seen: ${{ rebuild.latest }}
      named: ${{ rebuild.is_named }}
      discarded: ${{ rebuild.discarded }}
  - service: {on: "${{ rebuild.survivor }}", exists: true, may_override: force-new-cluster}
  - recovered_version: {on: ["${{ rebuild.survivor }}"]}
  - clock: {of: ["${{ rebuild.survivor }}"], within: 60s}
  - certificates: {of: "${{ rebuild.members }}"}
  - quota: {of: ["${{ rebuild.survivor }}"], above: "${{ 0 if defragment else rebuild.size }}"}
steps: []
