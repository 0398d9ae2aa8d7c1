title: Move the old data of ${{ hosts | names | join(', ') }} to ${{ kept_on }}
description: |
  Frees the disks of stopped and fenced members. Nothing is deleted before the other host has a verified copy.
parameters:
  hosts: {type: host, many: true, help: The hosts whose data is moved.}
  kept_on: {type: text, help: The host that receives the data.}
  kept_in: {type: text, help: The destination directory on that host.}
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
        to: ${{ kept_on }}
        folder: ${{ kept_in }}
    timeout: 12h
  # Verify the archive, and delete the original.
  - id: delete
    hosts: ${{ hosts }}
    do:
      etcd.delete_data:
        data_dir: ${{ facts.etcd.data_dir }}
        wal_dir: ${{ facts.etcd.wal_dir }}
        kept_on: ${{ kept_on }}
        kept: ${{ steps.send.path }}
        sha256: ${{ steps.send.sha256 }}
        size: ${{ steps.send.size }}
    timeout: 4h
