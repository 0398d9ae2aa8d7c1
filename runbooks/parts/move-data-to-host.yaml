title: Move the data of ${{ host.name }} to ${{ to }}
description: |
  Frees the disk of a host before it joins. etcd must be stopped and fenced there.
parameters:
  host: {type: host, help: The host with the old data.}
  to: {type: text, help: The host that keeps the data.}
  directory: {type: text, help: The directory on that host.}
facts:
  etcd: {hosts: "${{ host }}", do: {service.inspect: {}}}
steps:
  # Copy the data directory and the WAL into an archive on the other host.
  - id: send
    hosts: ${{ host }}
    do:
      etcd.send_data:
        data_dir: ${{ facts.etcd.data_dir }}
        wal_dir: ${{ facts.etcd.wal_dir }}
        to: ${{ to }}
        folder: ${{ directory }}
    timeout: 12h

  # Delete both, if the other host has that archive.
  - id: delete
    hosts: ${{ host }}
    do:
      etcd.delete_data:
        data_dir: ${{ facts.etcd.data_dir }}
        wal_dir: ${{ facts.etcd.wal_dir }}
        kept_on: ${{ to }}
        kept: ${{ steps.send.path }}
        sha256: ${{ steps.send.sha256 }}
        size: ${{ steps.send.size }}
    timeout: 4h
