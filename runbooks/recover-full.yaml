title: Recover ${{ cluster.name }} to ${{ sequence.voters | length }} ${{ 'member' if sequence.voters | length == 1 else 'members' }}
description: |
  Regains quorum, repairs or replaces the other members, grows the cluster back and takes a backup. `recover --full` derives the sequence from
  the state of each member. The steps and their checks are those of the recoveries, `start`, `remove-member`, `promote-member` and `join-member`.
parameters:
  sequence: {type: object, help: "The work for each host. See: etcdops runbooks reference recovery.full"}
  without: {type: text, many: true, default: "${{ [] }}", help: "The abandoned hosts, which are fenced with their data in place."}
  options: {type: object, default: {}, help: "What the operator has chosen for the revision, the leases and the old data."}
  backup: {type: backup, default: none, help: The backup to restore.}
  copy_of: {type: text, default: none, help: The host from whose data directory that backup was just made.}
  upload: {type: choice, values: [auto, once, each], default: auto, help: "In a restore, upload the backup once or to each member."}
  paused: {type: object, default: none, help: The clients and agents that an earlier recovery has left paused.}
facts:
  dead: {do: {recovery.dead: {copies_on: "${{ [sequence.source] if sequence.source else [] }}", backup: "${{ backup }}"}}}
  full: {do: {recovery.full: {sequence: "${{ sequence }}", without: "${{ without }}", options: "${{ options }}"}}}
briefing: facts.full
requires:
  - dead: {members: "${{ facts.dead.members }}"}
  - recovered_version: {on: "${{ facts.full.remaining if sequence.quorum == 'start' and sequence.remove else [] }}"}
steps:
  # Remove force-new-cluster where an interrupted recovery has left it.
  - id: unforce
    when: sequence.unforce | length > 0
    include: parts/drop-force
    with: {hosts: "${{ sequence.unforce }}", restart: "${{ sequence.quorum == 'kept' }}"}
  - id: returned
    phase:
      title: Fence ${{ sequence.save | join(', ') }} and save the old data as a backup
      running: Saving the old data of ${{ sequence.save | join(', ') }}
      done: Saved the old data of ${{ sequence.save | join(', ') }}
    for_each: sequence.save
    steps:
      # Save the writes that only this host may have.
      - {id: own_writes, include: parts/save-own-writes, with: {host: "${{ item }}", assume: true}}
  # Save the data that could not be compared, before the leader overwrites it.
  - id: uncompared
    for_each: sequence.overwritten
    steps:
      # Back up the data directory of the host.
      - {id: save_first, include: parts/save-own-writes, with: {host: "${{ item }}", assume: true, rejoins: true}}

  # If the cluster has kept its quorum, start the members that are down.
  - id: revive
    when: sequence.quorum == 'kept' and sequence.start | length > 0
    phase:
      title: Start etcd on ${{ sequence.start | join(', ') }}
      running: Starting etcd on ${{ sequence.start | join(', ') }}
      done: Started etcd on ${{ sequence.start | join(', ') }}
    steps:
      # Stop the members that hang.
      - {id: hung, when: sequence.restart | length > 0, hosts: "${{ sequence.restart }}", do: {service.stop: {}}, within: 2m}
      # Start the members with their own data.
      - {id: start, include: start, with: {hosts: "${{ sequence.start }}"}}
  # Or regain quorum by starting the members whose data is intact.
  - {id: regain, when: sequence.quorum == 'start', include: parts/regain-quorum, with: {sequence: "${{ sequence }}"}}
  # Or rebuild the cluster from the survivor (force-new-cluster).
  - id: rebuild
    when: sequence.quorum == 'survivor'
    include: recover-from-survivor
    with:
      survivor: ${{ sequence.source }}
      onto: ${{ sequence.voters }}
      overrule: ${{ sequence.overrule }}
      defragment: ${{ sequence.defragment }}
      without: ${{ without }}
      options: ${{ options }}
      part_of: ${{ facts.full.command }}
  # Or restore the cluster from a backup.
  - id: restore
    when: sequence.quorum == 'backup'
    include: recover-from-backup
    with:
      backup: ${{ backup }}
      copy_of: ${{ copy_of }}
      members: ${{ sequence.voters }}
      defragment: ${{ sequence.defragment }}
      without: ${{ without }}
      options: ${{ options }}
      upload: ${{ upload }}
      followed: true

  - id: clear
    when: sequence.remove | length > 0
    phase:
      title: Back up the cluster and remove ${{ sequence.remove | join(', ') }}
      running: Removing ${{ sequence.remove | join(', ') }}
      done: Backed up the cluster and removed ${{ sequence.remove | join(', ') }}
    include: parts/clear-lost-members
    with: {sequence: "${{ sequence }}", without: "${{ without }}", sent_away: "${{ facts.full.sent_away }}"}
  # Shrink a database that has reached its quota. A rebuild or a restore does that itself.
  - id: reclaim
    when: sequence.defragment and sequence.quorum in ['kept', 'start']
    include: parts/reclaim-space
    with: {take_backup: "${{ sequence.remove | length == 0 }}"}

  # Promote the learners, one at a time.
  - id: promote
    for_each: sequence.promote
    steps:
      # Make the learner a voter.
      - {id: vote, include: promote-member, with: {member: "${{ item }}", take_backup: false, tell: false}}
  - id: grow
    phase:
      title: Add ${{ sequence.join | join(', ') }} to the cluster
      running: Adding ${{ sequence.join | join(', ') }} to the cluster
      done: Added ${{ sequence.join | join(', ') }} to the cluster
    for_each: sequence.join
    steps:
      # Fence a former member, which would bootstrap a cluster if it started without its data.
      - {id: fence, when: item in facts.full.fenced_first, hosts: "${{ item }}", do: {service.stop: {fence: true}}}
      # Add a new member on the host.
      - id: join
        include: join-member
        with:
          host: ${{ item }}
          among: ${{ sequence.join }}
          recovery: ${{ facts.full.recovery }}
          compacted: ${{ sequence.defragment }}
          old_data_to: ${{ facts.full.old_data_to }}
          command: ${{ facts.full.command }}
  # Remove the members that had to serve until the new ones joined.
  - id: retire
    for_each: sequence.retire
    steps:
      # Remove the member, and abandon its host.
      - {id: depart, include: remove-member, with: {member: "${{ item }}", tell: false, abandon: true}}
  - id: replace
    phase: {title: "Replace ${{ item }}, which could not start again", running: "Replacing ${{ item }}", done: "Replaced ${{ item }}"}
    for_each: sequence.replace
    steps:
      # Back up the cluster.
      - {id: save, include: backup, with: {copies: false, prune: false, purpose: "before-replace-${{ item }}"}}
      # Remove the old member.
      - id: leave
        include: remove-member
        with: {member: "${{ item }}", take_backup: false, tell: false, keep_data: "${{ item in facts.full.sent_away }}"}
      # Add a new member on the same host.
      - id: rejoin
        include: join-member
        with:
          host: ${{ item }}
          among: ${{ sequence.replace }}
          old_data_to: ${{ facts.full.old_data_to }}
          command: ${{ facts.full.command }}
  # Defragment again. A new member may replay the whole WAL, which fills its database.
  - {id: reclaim_again, when: sequence.defragment and (sequence.join + sequence.replace) | length > 0, include: parts/reclaim-space}

  # Resume the clients and agents that an earlier recovery has paused.
  - {id: release, include: parts/release-holds, with: {paused: "${{ paused }}"}}
  - id: final
    phase: {title: Take a backup, running: Taking a backup, done: Took a backup}
    include: backup
    with: {copies: false, prune: false, purpose: after-recovery}
  # Show what to update in clients and load balancers.
  - {id: tell, do: {members.tell: {client_urls: "${{ facts.full.client_urls }}", peer_urls: "${{ cluster.known_peer_urls }}"}}}
