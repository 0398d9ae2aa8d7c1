title: Put the restored data in place on ${{ hosts | map(attribute='name') | join(', ') }}
description: |
  The old data directory and its log are renamed, and those that this run has restored get their names.
parameters:
  hosts: {type: host, many: true, help: The hosts.}
  initial_cluster: {type: text, help: "The members of the new cluster, as name=peer-url,…."}
facts:
  etcd: {hosts: "${{ hosts }}", do: {service.inspect: {}}}
steps:
  - id: swap
    hosts: ${{ hosts }}
    do:
      etcd.swap:
        data_dir: ${{ facts.etcd.data_dir }}
        new: ${{ facts.etcd.restore_into }}
        wal_dir: ${{ facts.etcd.wal_dir }}
        new_wal: ${{ facts.etcd.restore_wal_into }}
        initial_cluster: ${{ initial_cluster }}
