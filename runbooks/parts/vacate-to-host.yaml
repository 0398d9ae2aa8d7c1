title: Move the old data of ${{ hosts | names | join(', ') }} to ${{ keeper.name }}
description: |
  Frees the disks of stopped and fenced members for a restore. Nothing is deleted before the other host has a verified copy.
parameters:
  hosts: {type: host, many: true, help: The hosts whose data is moved.}
  keeper: {type: host, help: The host that receives the data.}
  path: {type: text, help: The destination directory on that host.}
facts:
  etcd: {hosts: "${{ hosts }}", do: {service.inspect: {}}}
steps:
  # Copy the data directory and the WAL of each host into one archive.
  - id: send
    hosts: ${{ hosts }}
    at_once: 4
    do:
      etcd.send_data:
        data_dir: ${{ facts.etcd.data_dir }}
        wal_dir: ${{ facts.etcd.wal_dir }}
        to: ${{ keeper }}
        folder: ${{ path }}
    timeout: 12h
    if_stuck: &stuck >-
      nothing is deleted before ${{ keeper }} has a complete copy; once ${{ keeper }} is reachable and has disk space:
      etcdops resume ${{ run.id }}; to use another host instead: repeat the recovery with another --old-data-to
  # Verify the archive, and delete the original.
  - id: delete
    hosts: ${{ hosts }}
    do:
      etcd.delete_data:
        data_dir: ${{ facts.etcd.data_dir }}
        wal_dir: ${{ facts.etcd.wal_dir }}
        kept_on: ${{ keeper }}
        kept: ${{ steps.send.path }}
        sha256: ${{ steps.send.sha256 }}
        size: ${{ steps.send.size }}
    timeout: 4h
    if_stuck: *stuck
