title: Remove ${{ member.name or member.id }} from ${{ cluster.name }}
description: |
  Removes a member and fences its host. etcd is stopped and disabled there, and its data directory
  is renamed. If the host is unreachable, fencing becomes a next step, and etcd rejects the removed
  member meanwhile. A verified backup is taken first. If the member was already removed, only its
  host is fenced.
parameters:
  member: {type: member, gone: true, suggest: cluster.members | rejectattr('up') | first, help: The member to remove.}
  take_backup: {type: bool, default: true, help: Take and verify a backup first.}
  tell: {type: bool, default: true, help: List what to update in clients and load balancers.}
  recovering: {type: bool, default: false, help: Earlier steps of the same plan restore the quorum.}
  abandon: {type: bool, default: false, help: "The host is faulty, so its data stays in place."}
  keep_data: {type: bool, default: false, help: A later step moves the data to another host.}
facts:
  # Refuse a host on which etcd could not be stopped, while it is still a member.
  host_check:
    hosts: ${{ [member.host] if member.host is not none and not inventory.is_statefulset else [] }}
    unreachable: skip
    do: {service.inspect: {by_unit: "${{ member.is_member and not abandon }}"}}
  # See: etcdops runbooks reference member.removal
  removal:
    do:
      member.removal:
        member:
          is_member: ${{ member.is_member }}
          id: ${{ member.id }}
          name: ${{ member.name }}
          host: ${{ member.host }}
          up: ${{ member.up }}
          learner: ${{ member.learner }}
          peer_urls: ${{ member.peer_urls }}
          client_urls: ${{ member.client_urls }}
        tell: ${{ tell }}
        abandon: ${{ abandon }}
        keep_data: ${{ keep_data }}
briefing: facts.removal
requires:
  - cluster: {quorum: "${{ not recovering }}"}
steps:
  # Say so if the member was already removed.
  - id: gone
    when: not member.is_member
    do: {note: {text: "${{ member.name }} is not a member of ${{ cluster.name }}; nothing to remove"}}

  # Back up the writes that only its host has. A runbook that includes this one turns off both parameters, and does that itself.
  - id: own_writes
    when: facts.removal.fences and (take_backup or tell)
    include: parts/save-own-writes
    with: {host: "${{ member.host }}", take_backup: "${{ take_backup }}"}

  # Remove the member from the cluster.
  - id: out
    when: member.is_member
    # A removed member exits. If systemd restarted it, it would also restart the units that require etcd.
    also: {hosts: "${{ facts.removal.with_dependents }}", hold: {service.override: {name: auto-restart-off, no_restart: true}}}
    steps:
      # Back up the member if its data differs from the majority's.
      - id: minority
        when: take_backup
        include: parts/save-minority
        with: {member: "${{ member }}"}

      - id: backup
        phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
        when: take_backup
        include: backup
        with: {copies: false, purpose: "before-remove-${{ facts.removal.name }}"}

      # Move leadership away from the member.
      - id: hand_over
        phase: &remove
          title: Remove ${{ facts.removal.name }}
          running: Removing ${{ facts.removal.name }}
          done: Removed ${{ facts.removal.name }}
        when: member.up and not member.learner
        do: {leader.move: {away_from: "${{ member.id }}"}}

      - id: remove
        phase: *remove
        title: Remove ${{ member.name or 'the unstarted member' }} (${{ member.id }})
        guard: [{quorum: {survives: remove, of: "${{ member.id }}"}}]
        do: {member.remove: {member: "${{ member.id }}"}}
        expect: [{member: {is: "${{ member.id }}", gone: true}}, {members: {agree: true}}]
        within: 1m

      # Keep the automatic restart off until etcd has exited.
      - id: exit
        for_each: facts.removal.with_dependents
        steps:
          # Stop etcd, in case it has not noticed its removal yet.
          - {id: exited, phase: *remove, hosts: "${{ item }}", do: {service.stop: {}}, within: 2m}

  - id: left
    phase:
      title: Stop and fence etcd on ${{ member.host }}${{ ', and rename its data directory' if facts.removal.renames else '' }}
      running: Stopping and fencing etcd on ${{ member.host }}
      done: Stopped and fenced etcd on ${{ member.host }}
    when: facts.removal.fences
    hosts: ${{ facts.removal.fenced_hosts }}
    hold: {config.freeze: {at_most: 4h}}
    steps:
      # Stop etcd, and keep it from starting again.
      - id: stop
        do: {service.stop: {fence: true, disable: true}}
        within: 2m

      # Rename the data directory.
      - id: aside
        when: facts.removal.data_dir is not none
        do: {file.move_aside: {path: "${{ facts.removal.data_dir }}"}}

      # Rename a separate WAL directory.
      - id: wal_aside
        when: facts.removal.wal_dir is not none
        do: {file.move_aside: {path: "${{ facts.removal.wal_dir }}"}}

  # Warn if the host cannot be fenced, or if its data cannot be renamed.
  - id: host_warnings
    do: {plan.warn: {text: "${{ facts.removal.host_warnings }}"}}

  # Show the URLs that were removed.
  - id: told
    when: facts.removal.tells
    do: {members.tell: {}}
