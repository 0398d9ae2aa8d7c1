title: Check that ${{ cluster.name }} can be restored from backup ${{ backup.name }}
description: |
  The backup must be verified, may replace the cluster's data, and must keep its authentication and v2 data. Also checks the disks, clocks,
  certificates, versions, addresses and quotas of the hosts.
parameters:
  backup: {type: backup, help: The backup to restore.}
  restore: {type: object, help: The output of `recovery.from_backup`.}
  without: {type: text, many: true, help: The abandoned hosts.}
  defragment: {type: bool, default: false, help: "The database is defragmented, so it may exceed the quota at first."}
facts:
  etcd: {hosts: "${{ inventory.alive }}", do: {service.inspect: {}}}
requires:
  - backup: {is: "${{ backup }}", verified: true, restorable: true}
  - parts/replaceable: {backup: "${{ backup }}", without: "${{ without }}"}
  - authentication: {lost: "${{ restore.lost_authentication }}"}
  - v2_data: {backup: "${{ backup }}", through: "${{ restore.v2_host }}"}
  # Space for the database, its initial growth, two WAL files of 64 MB, and the upload.
  - disk:
      of: ${{ restore.restored }}
      found: ${{ facts.etcd.all }}
      free: ${{ backup.size * 2 }}
      log: 128MiB
      own: ${{ backup.size }}
      leaving: ${{ restore.leaving }}
      kept_on: ${{ restore.kept_on }}
      kept_in: ${{ restore.kept_in }}
      kept_in_backups: ${{ restore.kept_in_backups }}
      hint: ${{ restore.space_hint }}
  # The members that join need no space for the upload.
  - disk:
      of: ${{ restore.joiners }}
      found: ${{ facts.etcd.all }}
      free: ${{ backup.size * 2 }}
      log: 128MiB
      leaving: ${{ restore.leaving }}
      kept_on: ${{ restore.kept_on }}
      kept_in: ${{ restore.kept_in }}
      kept_in_backups: ${{ restore.kept_in_backups }}
      hint: ${{ restore.space_hint }}
  - old_data:
      of: ${{ restore.sent_away }}
      found: ${{ facts.etcd.all }}
      on: ${{ restore.kept_on or '' }}
      folder: ${{ restore.kept_in }}
  # Space for the journal on each host that is stopped.
  - disk: {of: "${{ restore.stopped }}", own: 1MiB}
  - clock: {of: "${{ restore.members }}", within: 60s}
  - certificates: {of: "${{ restore.with_own_files }}"}
  - ca_key: {of: "${{ restore.members }}", backup: "${{ backup }}"}
  - restorable:
      on: ${{ restore.restored }}
      version: ${{ backup.storage_version }}
      bump: ${{ restore.bump }}
      build: ${{ restore.build }}
  - recovered_version: {on: "${{ restore.members }}", backup: "${{ backup }}"}
  - members_listen: {found: "${{ facts.etcd.all | selectattr('host', 'in', restore.members) | list }}"}
  - configurable: {of: "${{ restore.newcomers }}", begins: "${{ restore.initial_cluster }}"}
  - quota: {of: "${{ restore.with_own_quota }}", above: "${{ 0 if defragment else backup.size }}"}
steps: []
