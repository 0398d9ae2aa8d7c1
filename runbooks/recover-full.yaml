title: Recover ${{ cluster.name }} to ${{ voters | length }} ${{ 'member' if voters | length == 1 else 'members' }}
description: |
  Regains quorum, repairs or replaces the other members, grows the cluster back and takes a backup. `recover --full` derives the parameters from
  the state of each member. The steps and their checks are those of the recoveries, `start`, `remove-member`, `promote-member` and `join-member`.
parameters:
  quorum: {type: choice, values: [kept, start, survivor, backup], default: kept, help: How the cluster gets its quorum.}
  source: {type: host, default: none, help: "The host with the newest data, for `start` and `survivor`."}
  backup: {type: backup, default: none, help: The backup to restore.}
  copy_of: {type: text, default: none, help: The host from whose data directory that backup was just made.}
  voters: {type: text, many: true, help: The hosts of the voters that serve in the end.}
  save: {type: host, many: true, default: "${{ [] }}", help: The hosts that may have writes which the recovered cluster lacks.}
  overwritten: {type: text, many: true, default: "${{ [] }}", help: The started hosts whose data could not be compared and is saved first.}
  overrule: {type: host, many: true, default: "${{ [] }}", help: The hosts whose data must not count toward a quorum.}
  restart: {type: host, many: true, default: "${{ [] }}", help: The hosts on which etcd hangs.}
  start: {type: host, many: true, default: "${{ [] }}", help: The hosts on which etcd starts with its own data.}
  remove: {type: text, many: true, default: "${{ [] }}", help: The members to remove.}
  promote: {type: text, many: true, default: "${{ [] }}", help: The learners to promote.}
  join: {type: host, many: true, default: "${{ [] }}", help: The hosts that get a new member.}
  replace: {type: host, many: true, default: "${{ [] }}", help: The hosts whose member still serves and is replaced last.}
  retire: {type: host, many: true, default: "${{ [] }}", help: The hosts whose member serves until the new ones have joined.}
  unforce: {type: host, many: true, default: "${{ [] }}", help: The hosts on which an earlier recovery has left force-new-cluster.}
  thaw: {type: host, many: true, default: "${{ [] }}", help: The hosts that an earlier recovery has left frozen.}
  control_planes: {type: host, many: true, default: "${{ [] }}", help: The hosts whose control plane an earlier recovery has left stopped.}
  start_clients: {type: bool, default: false, help: An earlier recovery has left the clients stopped.}
  without: {type: text, many: true, default: "${{ [] }}", help: "The abandoned hosts, which are fenced with their data in place."}
  defragment: {type: bool, default: false, help: Compact and defragment a database that has reached its quota.}
  departed: {type: host, many: true, default: "${{ [] }}", help: The hosts that lose their member.}
  spares: {type: host, many: true, default: "${{ [] }}", help: The hosts that had no member before.}
  warnings: {type: text, many: true, default: "${{ [] }}", help: Warnings for the plan.}
  advice: {type: text, default: "''", help: What the cluster still lacks for full strength.}
  advice_command: {type: text, default: "''", help: The command for that advice.}
  bump: {type: number, default: 0, help: "In a restore, bump the revision by this amount."}
  raise: {type: bool, default: none, help: "Raise the revision (default: if writes may be lost)."}
  leases: {type: text, default: "'locks'", help: "The leases to revoke if writes may be lost: locks, all or none."}
  old_data_to: {type: text, default: "''", help: "Where a host's old data goes before it joins: backups or HOST:PATH (default: it stays)."}
  upload: {type: choice, values: [auto, once, each], default: auto, help: "In a restore, upload the backup once or to each member."}
facts:
  newest: {hosts: "${{ [source] if quorum == 'start' else [] }}", do: {etcd.survey: {}}}
  dead: {do: {recovery.dead: {copies_on: "${{ [source] if source else [] }}", backup: "${{ backup }}"}}}
  full:
    do:
      recovery.full:
        voters: ${{ voters }}
        remove: ${{ remove }}
        promote: ${{ promote }}
        join: ${{ join }}
        replace: ${{ replace }}
        without: ${{ without }}
        departed: ${{ departed }}
        spares: ${{ spares }}
        old_data_to: ${{ old_data_to }}
        warnings: ${{ warnings }}
        advice: ${{ advice }}
        advice_command: ${{ advice_command }}
briefing: facts.full
let:
  was_down: ${{ quorum == 'start' }}
requires:
  - dead: {members: "${{ facts.dead.members }}"}
  - recovered_version: {on: "${{ facts.full.remaining if was_down and remove else [] }}"}
steps:
  # Remove force-new-cluster where an interrupted recovery has left it.
  - {id: unforce, when: unforce | length > 0, include: parts/drop-force, with: {hosts: "${{ unforce }}", restart: "${{ quorum == 'kept' }}"}}
  - id: returned
    phase:
      title: Fence ${{ save | names | join(', ') }} and save the old data as a backup
      running: Saving the old data of ${{ save | names | join(', ') }}
      done: Saved the old data of ${{ save | names | join(', ') }}
    for_each: save
    steps:
      # Save the writes that only this host may have.
      - {id: own_writes, include: parts/save-own-writes, with: {host: "${{ item }}", assume: true}}
  # Save the data that could not be compared, before the leader overwrites it.
  - id: uncompared
    for_each: overwritten
    steps:
      # Back up the data directory of the host.
      - {id: save_first, include: parts/save-own-writes, with: {host: "${{ item }}", assume: true, rejoins: true}}
  - id: revive
    when: quorum == 'kept' and start | length > 0
    phase:
      title: Start etcd on ${{ start | names | join(', ') }}
      running: Starting etcd on ${{ start | names | join(', ') }}
      done: Started etcd on ${{ start | names | join(', ') }}
    steps:
      # Stop the members that hang.
      - {id: hung, when: restart | length > 0, hosts: "${{ restart }}", do: {service.stop: {}}, within: 2m}
      # Start the members with their own data.
      - {id: start, include: start, with: {hosts: "${{ start }}"}}

  # Regain quorum by starting the members whose data is intact.
  - id: regain
    when: was_down
    include: parts/regain-quorum
    with: {source: "${{ source }}", start: "${{ start }}", restart: "${{ restart }}", overrule: "${{ overrule }}"}
  # Or rebuild the cluster from the survivor (force-new-cluster).
  - id: rebuild
    when: quorum == 'survivor'
    include: recover-from-survivor
    with:
      survivor: ${{ source }}
      onto: ${{ voters }}
      overrule: ${{ overrule }}
      without: ${{ without }}
      defragment: ${{ defragment }}
      raise: ${{ raise != false }}
      command: ${{ facts.full.command }}
      leases: ${{ leases }}
      old_data_to: ${{ old_data_to }}
      followed: true
  # Or restore the cluster from a backup.
  - id: restore
    when: quorum == 'backup'
    include: recover-from-backup
    with:
      backup: ${{ backup }}
      members: ${{ voters }}
      copy_of: ${{ copy_of }}
      without: ${{ without }}
      defragment: ${{ defragment }}
      bump: ${{ bump }}
      raise: ${{ raise }}
      leases: ${{ leases }}
      upload: ${{ upload }}
      old_data_to_backups: ${{ old_data_to == 'backups' }}
      old_data_on: ${{ facts.full.old_data_on }}
      old_data_path: ${{ facts.full.old_data_path }}
      followed: true

  - id: clear
    when: remove | length > 0
    phase:
      title: Back up the cluster and remove ${{ remove | join(', ') }}
      running: Removing ${{ remove | join(', ') }}
      done: Backed up the cluster and removed ${{ remove | join(', ') }}
    include: parts/clear-lost-members
    with: {members: "${{ remove }}", recovering: "${{ was_down }}", without: "${{ without }}", sent_away: "${{ facts.full.sent_away }}"}
  # Shrink a database that has reached its quota. A rebuild or a restore does that itself.
  - id: reclaim
    when: defragment and quorum in ['kept', 'start']
    include: parts/reclaim-space
    with: {take_backup: "${{ remove | length == 0 }}"}

  # Promote the learners, one at a time.
  - id: promote
    for_each: promote
    steps:
      # Make the learner a voter.
      - {id: vote, include: promote-member, with: {member: "${{ item }}", take_backup: false, tell: false}}
  - id: grow
    phase:
      title: Add ${{ join | names | join(', ') }} to the cluster
      running: Adding ${{ join | names | join(', ') }} to the cluster
      done: Added ${{ join | names | join(', ') }} to the cluster
    for_each: join
    steps:
      # Fence a former member, which would bootstrap a cluster if it started without its data.
      - id: fence
        when: item.name in facts.full.fenced_first
        hosts: ${{ item }}
        do: {service.stop: {fence: true}}
      # Add a new member on the host.
      - id: join
        include: join-member
        with:
          host: ${{ item }}
          recovering: ${{ was_down }}
          like: ${{ source }}
          size: ${{ facts.newest.size if was_down else cluster.db_size }}
          dialled: true
          several: true
          compacted: ${{ defragment }}
          voters: ${{ facts.full.remaining }}
          old_data_to: ${{ old_data_to }}
          command: ${{ facts.full.command }}
  # Remove the members that had to serve until the new ones joined.
  - id: retire
    for_each: retire
    steps:
      # Remove the member, and abandon its host.
      - {id: depart, include: remove-member, with: {member: "${{ item.name }}", tell: false, abandon: true}}
  - id: replace
    phase:
      title: Replace ${{ item.name }}, which could not start again
      running: Replacing ${{ item.name }}
      done: Replaced ${{ item.name }}
    for_each: replace
    steps:
      # Back up the cluster.
      - {id: save, include: backup, with: {copies: false, prune: false, purpose: "before-replace-${{ item.name }}"}}
      # Remove the old member.
      - id: leave
        include: remove-member
        with: {member: "${{ item.name }}", take_backup: false, tell: false, keep_data: "${{ item.name in facts.full.sent_away }}"}
      # Add a new member on the same host.
      - id: rejoin
        include: join-member
        with: {host: "${{ item }}", dialled: true, several: true, old_data_to: "${{ old_data_to }}", command: "${{ facts.full.command }}"}
  # Defragment again. A new member may replay the whole WAL, which fills its database.
  - {id: reclaim_again, when: defragment and (join + replace) | length > 0, include: parts/reclaim-space}

  # Resume the clients and agents that an earlier recovery has paused.
  - id: release
    include: parts/release-holds
    with: {thaw: "${{ thaw }}", control_planes: "${{ control_planes }}", start_clients: "${{ start_clients and quorum in ['kept', 'start'] }}"}
  - id: final
    phase: {title: Take a backup, running: Taking a backup, done: Took a backup}
    include: backup
    with: {copies: false, prune: false, purpose: after-recovery}
  # Show what to update in clients and load balancers.
  - {id: tell, do: {members.tell: {client_urls: "${{ facts.full.client_urls }}", peer_urls: "${{ cluster.known_peer_urls }}"}}}
