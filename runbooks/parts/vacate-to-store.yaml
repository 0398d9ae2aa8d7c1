title: Move the old data of ${{ hosts | names | join(', ') }} to the backup store
description: |
  Frees the disks of stopped and fenced members for a restore.
parameters:
  hosts: {type: host, many: true, help: The hosts whose data is moved.}
facts:
  etcd: {hosts: "${{ inventory.alive | selectattr('name', 'in', hosts | names) | list }}", do: {service.inspect: {}}}
steps:
  # Move the data directory aside.
  - {id: data_aside, hosts: "${{ hosts }}", do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}}
  # Move a separate WAL aside too.
  - id: log_aside
    hosts: ${{ facts.etcd.all | selectattr('wal_dir') | map(attribute='host') | list }}
    do: {file.move_aside: {path: "${{ facts.etcd.wal_dir }}"}}
  # Copy both to the backup store, and delete them from the host.
  - id: move
    hosts: ${{ hosts }}
    do: {etcd.move_old_data: {data_dir: "${{ facts.etcd.data_dir }}", wal_dir: "${{ facts.etcd.wal_dir }}"}}
    timeout: 12h
