title: ${{ 'Delete the v2 data of ' ~ cluster.name if drop else 'Copy the v2 keys of ' ~ cluster.name ~ ' to v3' }}
description: |
  Prepares a cluster of etcd 3.3 to 3.5 for 3.6, which has no v2 API. It takes an offline backup of one member, copies the v2
  keys to the same v3 names, and compares them. Existing v3 keys are never overwritten. With `drop`, it deletes all v2 keys,
  users and roles instead. The run fails if a v2 client writes after the plan is made.
command:
  name: migrate-v2
  about: Copy v2 keys to the v3 API, or delete the v2 data
  position: 10
  arguments:
    - {parameter: prefix, flag: prefix, value: PREFIX, help: Copy only the keys with this prefix}
    - {parameter: partial, flag: partial, help: Skip keys that cannot be copied instead of failing}
    - {parameter: drop, flag: drop, help: "Delete all v2 keys, users and roles instead"}
    - {parameter: host, flag: host, value: HOST, help: "Host to back up and read (default: a follower)"}
  examples:
    - "etcdops migrate-v2 --plan                # list the v2 content"
    - "etcdops migrate-v2 --prefix /service/"
    - "etcdops migrate-v2 --drop --user root    # with v2 authentication"
parameters:
  prefix: {type: text, default: none, help: Copy only the keys with this prefix.}
  partial: {type: bool, default: false, help: Skip keys that conflict with v3 or are too large instead of failing.}
  drop: {type: bool, default: false, help: "Delete all v2 keys, users and roles instead of copying."}
  host: {type: host, default: none, help: "The host that is backed up and read (default: a follower that serves the v2 API)."}
facts:
  v2: {do: {v2.compare: {host: "${{ host }}", prefix: "${{ prefix }}", drop: "${{ drop }}", partial: "${{ partial }}"}}}
briefing: facts.v2
requires:
  - cluster: {healthy: true}
  - room: {for: "${{ facts.v2.bytes }}"}
steps:
  # Say so if there is nothing to copy or delete.
  - id: unchanged
    when: not facts.v2.changes
    do: {note: {text: "Nothing to ${{ 'delete' if drop else 'copy' }}. ${{ facts.v2.says }}"}}
  - id: backup
    phase:
      title: Stop ${{ facts.v2.host }}, back up its data directory, and start it again
      running: Backing up the data directory of ${{ facts.v2.host }}
      done: Backed up the data directory of ${{ facts.v2.host }}
    when: facts.v2.changes
    include: backup-offline
    with: {host: "${{ facts.v2.host }}"}
  - id: copy
    phase:
      title: Copy ${{ facts.v2.keys }} to v3 and compare the copies
      running: Copying the keys
      done: Copied the keys
    when: facts.v2.changes and not drop
    do: {v2.copy: {host: "${{ facts.v2.host }}", mark: "${{ facts.v2.mark }}", prefix: "${{ prefix }}", partial: "${{ partial }}"}}
    timeout: 2m
  - id: delete
    phase:
      title: Delete the v2 keys, users and roles
      running: Deleting the v2 data
      done: Deleted the v2 data
    when: facts.v2.changes and drop
    do: {v2.drop: {host: "${{ facts.v2.host }}", mark: "${{ facts.v2.mark }}"}}
    timeout: 2m
