title: Build data directories from backup ${{ backup.name }}
description: |
  The first part of `recover-from-backup`. Uploads the backup and restores it into a new data directory next to the old one on each host.
  A host uses its own etcdutl or etcdctl, or with `build` no tool at all. etcd is not stopped, and does not use the new directories.
parameters:
  backup: {type: backup, help: The backup to restore.}
  members: {type: host, many: true, help: The hosts of the restored cluster.}
  build: {type: bool, default: false, help: "Let etcdops build the data directories, without etcdutl or etcdctl."}
  bump: {type: number, default: 0, help: Bump the revision by this amount.}
  initial_cluster: {type: text, help: "The members of the new cluster, as name=peer-url,…."}
facts:
  etcd: {hosts: "${{ inventory.alive }}", do: {service.inspect: {}}}
steps:
  # Upload the backup.
  - id: upload
    hosts: ${{ members }}
    do: {file.put: {backup: "${{ backup }}", mode: "600"}}
    timeout: 4h
  # Restore the backup next to the old data directory.
  - id: restore
    hosts: ${{ members }}
    do:
      etcd.restore:
        file: ${{ steps.upload.path }}
        sha256: ${{ steps.upload.sha256 }}
        into: ${{ facts.etcd.restore_into }}
        wal_into: ${{ facts.etcd.restore_wal_into }}
        initial_cluster: ${{ initial_cluster }}
        bump: ${{ bump }}
        build: ${{ backup.name if build else none }}
    timeout: 1h
  # Delete the upload. It contains all of etcd's data, and would fill etcd's disk.
  - {id: clear_upload, hosts: "${{ members }}", do: {file.discard: {path: "${{ steps.upload.path }}"}}}
