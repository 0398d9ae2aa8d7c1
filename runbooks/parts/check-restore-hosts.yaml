title: Check that the hosts can run a cluster from backup ${{ backup.name }}
description: |
  Checks the disks, clocks, certificates, versions, addresses and quotas of the hosts of a restore.
parameters:
  backup: {type: backup, help: The backup to restore.}
  members: {type: host, many: true, help: The hosts of the restored cluster.}
  restore: {type: object, help: The output of `recovery.from_backup`.}
  old_data_on: {type: host, default: none, help: The host to which the old data moves.}
  old_data_path: {type: text, default: none, help: The destination directory on that host.}
  old_data_to_backups: {type: bool, default: false, help: The old data moves to the backup store.}
  defragment: {type: bool, default: false, help: "The database is defragmented, so it may exceed the quota at first."}
facts:
  etcd: {hosts: "${{ inventory.alive }}", do: {service.inspect: {}}}
requires:
  # Space for the database, its initial growth, two WAL files of 64 MB, and the upload.
  - disk:
      of: ${{ restore.restored }}
      found: ${{ facts.etcd.all }}
      free: ${{ backup.size * 2 }}
      log: 128MiB
      own: ${{ backup.size }}
      leaving: ${{ restore.leaving }}
      kept_on: ${{ old_data_on }}
      kept_in: ${{ old_data_path }}
      kept_in_backups: ${{ old_data_to_backups }}
      hint: ${{ restore.space_hint }}
  # The members that join need no space for the upload.
  - disk:
      of: ${{ restore.joiners }}
      found: ${{ facts.etcd.all }}
      free: ${{ backup.size * 2 }}
      log: 128MiB
      leaving: ${{ restore.leaving }}
      kept_on: ${{ old_data_on }}
      kept_in: ${{ old_data_path }}
      kept_in_backups: ${{ old_data_to_backups }}
      hint: ${{ restore.space_hint }}
  - old_data:
      of: ${{ restore.sent_away }}
      found: ${{ facts.etcd.all }}
      on: ${{ old_data_on or '' }}
      folder: ${{ old_data_path }}
  # Space for the journal on each host that is stopped.
  - disk: {of: "${{ restore.stopped }}", own: 1MiB}
  - clock: {of: "${{ members }}", within: 60s}
  - certificates: {of: "${{ members }}"}
  - restorable:
      on: ${{ restore.restored }}
      version: ${{ backup.storage_version }}
      bump: ${{ restore.bump }}
      build: ${{ restore.build }}
  - recovered_version: {on: "${{ members }}", backup: "${{ backup }}"}
  - members_listen: {found: "${{ facts.etcd.all | selectattr('host', 'in', members | names) | list }}"}
  - configurable: {of: "${{ restore.newcomers }}", begins: "${{ restore.initial_cluster }}"}
  - quota: {of: "${{ members }}", above: "${{ 0 if defragment else backup.size }}"}
steps: []
