title: Build data directories from backup ${{ backup.name }}
description: |
  The first part of `recover-from-backup`. Uploads the backup and restores it into a new data directory next to the old one on each host.
  A host uses its own etcdutl or etcdctl, or with `build` no tool at all. `recover` does not use `helper` or `lent`.
  etcd is not stopped, and does not use the new directories.
parameters:
  backup: {type: backup, help: The backup to restore.}
  members: {type: host, many: true, help: The hosts of the restored cluster.}
  able: {type: host, many: true, default: members, help: The members that need no helper.}
  helper: {type: host, default: none, help: The host that restores for the other members. It need not be a member.}
  lent: {type: bool, default: false, help: Upload etcdutl from this machine to the hosts.}
  build: {type: bool, default: false, help: "Let etcdops build the data directories, without etcdutl or etcdctl."}
  bump: {type: number, default: 0, help: Bump the revision by this amount.}
  initial_cluster: {type: text, help: "The members of the new cluster, as name=peer-url,…."}
facts:
  etcd: {hosts: "${{ inventory.alive }}", do: {service.inspect: {}}}
let:
  names: ${{ able | names }}
  lacking: ${{ members | names | reject('in', names) | list }}
  helping: ${{ [helper.name] if helper else [] }}
steps:
  # Upload the backup.
  - id: upload
    hosts: ${{ (names + helping) | unique | list }}
    do: {file.put: {backup: "${{ backup }}", mode: "600"}}
    timeout: 4h
  # With `lent`, upload etcdutl too.
  - {id: tool, when: lent, hosts: "${{ names }}", do: {file.put: {tool: etcdutl, mode: "700"}}, timeout: 1h}
  # Restore the backup next to the old data directory.
  - id: restore
    when: names | length > 0
    hosts: ${{ names }}
    do:
      etcd.restore:
        file: ${{ steps.upload.path }}
        sha256: ${{ steps.upload.sha256 }}
        into: ${{ facts.etcd.restore_into }}
        wal_into: ${{ facts.etcd.restore_wal_into }}
        initial_cluster: ${{ initial_cluster }}
        bump: ${{ bump }}
        lent: ${{ lent }}
        build: ${{ backup.name if build else none }}
    timeout: 1h
  # Delete the uploaded etcdutl.
  - {id: clear_tool, when: lent, hosts: "${{ names }}", do: {file.discard: {path: "${{ steps.tool.path }}"}}}
  - id: helped
    title: Build the data directory on a host that has the restore tool
    for_each: lacking if helper else []
    as: without
    steps:
      # Build the host's data directory on the helper, as an archive.
      - id: pack
        hosts: ${{ helper }}
        do:
          etcd.restore_for:
            host: ${{ without }}
            file: ${{ steps.upload.path }}
            sha256: ${{ steps.upload.sha256 }}
            initial_cluster: ${{ initial_cluster }}
            name: ${{ (facts.etcd.all | selectattr('host', 'eq', without) | first).name }}
            bump: ${{ bump }}
        timeout: 1h
      # Copy the archive to the host.
      - id: carry
        hosts: ${{ without }}
        do: {file.carry: {from: "${{ helper }}", file: "${{ steps.pack.path }}", sha256: "${{ steps.pack.sha256 }}"}}
        timeout: 4h
      # Unpack it next to the old data directory.
      - id: unpack
        hosts: ${{ without }}
        do:
          etcd.restore:
            packed: true
            file: ${{ steps.carry.path }}
            sha256: ${{ steps.carry.sha256 }}
            into: ${{ facts.etcd.restore_into }}
            wal_into: ${{ facts.etcd.restore_wal_into }}
            initial_cluster: ${{ initial_cluster }}
            bump: ${{ bump }}
        timeout: 1h
      # Delete the archive from the host.
      - {id: clear, hosts: "${{ without }}", do: {file.discard: {path: "${{ steps.carry.path }}"}}}
      # Delete it from the helper.
      - {id: clear_there, hosts: "${{ helper }}", do: {file.discard: {path: "${{ steps.pack.path }}"}}}
  # Delete the upload. It contains all of etcd's data, and would fill etcd's disk.
  - {id: clear_upload, hosts: "${{ (names + helping) | unique | list }}", do: {file.discard: {path: "${{ steps.upload.path }}"}}}
