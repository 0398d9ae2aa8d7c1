title: Use the wait after the join of ${{ joined }}
description: |
  etcd accepts another member only after the last one has been connected for 5 s. This does later work of `recover-from-survivor` in that time,
  and reads the output of its step `archive`.
parameters:
  joined: {type: text, help: The host that has just joined.}
  rebuild: {type: object, help: The output of `recovery.from_survivor`.}
let:
  next: ${{ rebuild.next[joined] }}
facts:
  etcd: {hosts: "${{ next }}", unreachable: skip, do: {service.inspect: {}}}
steps:
  # Move the old data of the next host aside, unless its join sends that to another host.
  - id: next_aside
    when: next | length > 0 and rebuild.kept_on is none
    hosts: ${{ next }}
    do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}
  # Write the settings of the next host.
  - id: next_ready
    when: next | length > 0
    hosts: ${{ next }}
    do: {etcd.configure: {initial_cluster: "${{ (cluster.named_peers + [host.as_member]) | sort | join(',') }}", state: existing}}
  # Download a small archive of the survivor, now that two hosts have the data.
  - id: fetch
    when: joined == rebuild.downloads_after
    hosts: ${{ rebuild.survivor }}
    do: {backup.fetch: {path: "${{ steps.archive.path }}", purpose: before-force-new-cluster}}
    timeout: 4h
