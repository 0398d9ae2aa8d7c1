title: Replace ${{ member.name or member.id }} with a new member on ${{ facts.change.destination }}
description: |
  Removes a member and adds a new one, on the same host or on another. Both orders are simulated,
  and the one that tolerates more failures is used. A dead member is removed first. A verified
  backup is taken before any change. Data directories are renamed, or moved off the host.
parameters:
  member: {type: member, gone: true, suggest: cluster.members | rejectattr('up') | first, help: The member to replace.}
  host: {type: host, default: member.host, help: The host for the new member.}
  take_backup: {type: bool, default: true, help: Take and verify a backup first.}
  old_data_to: {type: text, default: "''", help: "Where a host's old data goes before it joins: backups or HOST:PATH (default: it stays)."}
facts:
  # See: etcdops runbooks reference member.replacement
  change: {do: {member.replacement: {member: "${{ member }}", host: "${{ host }}", old_data_to: "${{ old_data_to }}"}}}
briefing: facts.change
requires:
  - cluster: {quorum: true}
steps:
  # Record which order was chosen, and why.
  - id: order
    title: ${{ facts.change.why }}
    do: {wait: {}}

  # Back up the old member if its data differs from the majority's.
  - id: minority
    include: parts/save-minority
    with: {member: "${{ member }}", take_backup: "${{ take_backup }}"}

  - id: backup
    phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
    when: take_backup
    include: backup
    with: {copies: false, purpose: "before-replace-${{ facts.change.name }}"}

  # Back up the writes that only the old host or the new host has.
  - id: old_data
    for_each: facts.change.old_data_hosts
    steps:
      # Compare the data on this host with the cluster, and save it if it has more.
      - id: own_writes
        include: parts/save-own-writes
        with: {host: "${{ item }}", take_backup: "${{ take_backup }}"}

  # Warn if the member may not need to be replaced, and list the addresses that change.
  - id: advice
    include: parts/advise-replacement
    with:
      member: ${{ member }}
      host: ${{ host }}
      name: ${{ facts.change.name }}
      corrupt: ${{ facts.change.has_diverged }}

  - id: ready
    phase:
      title: Remove ${{ facts.change.label }}
      running: Removing ${{ facts.change.label }}
      done: Removed ${{ facts.change.label }}
    title: Configure etcd before the old member is removed
    when: facts.change.configures_early
    hosts: ${{ host }}
    do: {etcd.configure: {initial_cluster: "${{ facts.change.initial_cluster }}", state: existing}}

  # Remove the old member and fence its host, unless it is safer to add the new member first.
  - id: out_first
    when: facts.change.removes_first
    include: remove-member
    with: {member: "${{ member }}", take_backup: false, tell: false, keep_data: "${{ facts.change.keeps_data }}"}

  # Add the new member, wait until it has caught up, and promote it.
  - id: join
    include: join-member
    with:
      host: ${{ host }}
      former_host: ${{ member.host }}
      old_data_to: ${{ old_data_to }}
      command: ${{ facts.change.command }}

  # If the new member was added first, remove the old member and fence its host now.
  - id: out_last
    when: facts.change.removes_last
    include: remove-member
    with: {member: "${{ member }}", take_backup: false, tell: false}

  # Show the URLs that were added and removed.
  - id: tell
    do: {members.tell: {}}
