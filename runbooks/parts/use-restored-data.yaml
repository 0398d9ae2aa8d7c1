title: Put the restored data in place on ${{ hosts | names | join(', ') }}
description: |
  Renames the old data and WAL directories, and moves the restored ones into their place.
parameters:
  hosts: {type: host, many: true, help: The hosts.}
  initial_cluster: {type: text, help: "The members of the new cluster, as name=peer-url,…."}
facts:
  etcd: {hosts: "${{ hosts }}", do: {service.inspect: {}}}
steps:
  # Swap the old directories for the restored ones.
  - id: swap
    hosts: ${{ hosts }}
    do:
      etcd.swap:
        data_dir: ${{ facts.etcd.data_dir }}
        new: ${{ facts.etcd.restore_into }}
        wal_dir: ${{ facts.etcd.wal_dir }}
        new_wal: ${{ facts.etcd.restore_wal_into }}
        initial_cluster: ${{ initial_cluster }}
