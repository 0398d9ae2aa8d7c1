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
  raise: {type: bool, default: none, help: "Raise the revision if writes may be lost (default: with keys under /registry/)."}
  leases: {type: text, default: "'locks'", help: "The leases to revoke if writes may be lost: locks, all or none."}
  old_data_to: {type: text, default: "''", help: "Where a host's old data goes before it joins: backups or HOST:PATH (default: it stays)."}
facts:
  newest: {hosts: "${{ [source] if quorum == 'start' else [] }}", do: {etcd.survey: {}}}
  dead:
    do:
      recovery.dead:
        copies_on: ${{ [source] if source else [] }}
        backup: ${{ backup.name if backup else none }}
        known: ${{ cluster.known }}
  plane: {do: {control_plane.inspect: {among: "${{ inventory.alive if departed else [] }}", departed: "${{ departed }}"}}}
let:
  dead_flags: ${{ ([''] + run.dead | map('quote') | list) | join(' --dead ') }}
  without_flags: ${{ ([''] + without | map('quote') | list) | join(' --without ') }}
  command: etcdops recover --full${{ dead_flags }}${{ without_flags }}
  remaining: ${{ voters | reject('in', join | names) | list }}
  keeper: ${{ old_data_to | split(':') | first if ':' in old_data_to else none }}
  sent_away: ${{ (join + replace) | names if keeper else [] }}
  was_down: ${{ quorum == 'start' }}
  overruled: ${{ overrule | names | join(', ') }}
  served: ${{ cluster.known_members | map(attribute='client_urls') | map('join', ' ') | join(' ') | split | list }}
requires:
  - dead: {hosts: "${{ run.dead }}", asked_from: "${{ inventory.alive }}", members: "${{ facts.dead.members }}"}
  - recovered_version: {on: "${{ remaining if was_down and remove else [] }}"}
steps:
  - {id: warnings, do: {plan.warn: {text: "${{ warnings }}"}}}
  - {id: unforce, when: unforce | length > 0, include: parts/drop-force, with: {hosts: "${{ unforce }}", restart: "${{ quorum == 'kept' }}"}}
  - id: returned
    phase:
      title: Fence ${{ save | names | join(', ') }} and save the old data as a backup
      running: Saving the old data of ${{ save | names | join(', ') }}
      done: Saved the old data of ${{ save | names | join(', ') }}
    for_each: save
    steps:
      - {id: own_writes, include: parts/save-own-writes, with: {host: "${{ item }}", assume: true}}
  - id: uncompared
    for_each: overwritten
    steps:
      - {id: save_first, include: parts/save-own-writes, with: {host: "${{ item }}", assume: true, rejoins: true}}
  - id: revive
    when: quorum == 'kept' and start | length > 0
    phase:
      title: Start etcd on ${{ start | names | join(', ') }}
      running: Starting etcd on ${{ start | names | join(', ') }}
      done: Started etcd on ${{ start | names | join(', ') }}
    steps:
      - {id: hung, when: restart | length > 0, hosts: "${{ restart }}", do: {service.stop: {}}, within: 2m}
      - {id: start, include: start, with: {hosts: "${{ start }}"}}
  - id: regain
    when: was_down
    steps:
      - id: lost
        when: overrule | length > 0
        phase:
          title: Stop and fence etcd on ${{ overruled }}
          running: Stopping etcd on ${{ overruled }}
          done: Stopped and fenced etcd on ${{ overruled }}
        include: parts/stop-and-fence
        with: {hosts: "${{ overrule }}"}
      - id: listed
        do:
          members.expect:
            members: ${{ facts.newest.members }}
            cluster: ${{ facts.newest.cluster_id }}
            version: ${{ facts.newest.version }}
      - {id: intact, include: recover-start, with: {hosts: "${{ start }}", restart: "${{ restart | names }}"}}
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
      command: ${{ command }}
      leases: ${{ leases }}
      old_data_to: ${{ old_data_to }}
      followed: true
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
      old_data_to_backups: ${{ old_data_to == 'backups' }}
      old_data_on: ${{ keeper }}
      old_data_path: ${{ old_data_to | replace(keeper ~ ':/', '/') if keeper else none }}
      followed: true
  - id: clear
    when: remove | length > 0
    phase:
      title: Back up the cluster and remove ${{ remove | join(', ') }}
      running: Removing ${{ remove | join(', ') }}
      done: Backed up the cluster and removed ${{ remove | join(', ') }}
    steps:
      - {id: backup, include: backup, with: {copies: false, prune: false, purpose: before-recovery}}
      - id: each
        for_each: remove
        steps:
          - id: out
            include: remove-member
            with:
              member: ${{ item }}
              take_backup: false
              tell: false
              recovering: ${{ was_down }}
              abandon: ${{ item in without }}
              keep_data: ${{ item in sent_away }}
  - id: reclaim
    when: defragment and quorum in ['kept', 'start']
    include: parts/reclaim-space
    with: {take_backup: "${{ remove | length == 0 }}"}
  - id: promote
    for_each: promote
    steps:
      - {id: vote, include: promote-member, with: {member: "${{ item }}", take_backup: false, tell: false}}
  - id: grow
    phase:
      title: Add ${{ join | names | join(', ') }} to the cluster
      running: Adding ${{ join | names | join(', ') }} to the cluster
      done: Added ${{ join | names | join(', ') }} to the cluster
    for_each: join
    steps:
      # A former member that starts between the move of its data and its new configuration would bootstrap a cluster.
      - id: fence
        when: item.name not in remove and item.name not in spares | names
        hosts: ${{ item }}
        do: {service.stop: {fence: true}}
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
          voters: ${{ remaining }}
          old_data_to: ${{ old_data_to }}
          command: ${{ command }}
  - id: retire
    for_each: retire
    steps:
      - {id: depart, include: remove-member, with: {member: "${{ item.name }}", tell: false, abandon: true}}
  - id: replace
    phase:
      title: Replace ${{ item.name }}, which could not start again
      running: Replacing ${{ item.name }}
      done: Replaced ${{ item.name }}
    for_each: replace
    steps:
      - {id: save, include: backup, with: {copies: false, prune: false, purpose: "before-replace-${{ item.name }}"}}
      - id: leave
        include: remove-member
        with: {member: "${{ item.name }}", take_backup: false, tell: false, keep_data: "${{ item.name in sent_away }}"}
      - id: rejoin
        include: join-member
        with: {host: "${{ item }}", dialled: true, several: true, old_data_to: "${{ old_data_to }}", command: "${{ command }}"}
  # A new member may replay the whole log, which fills its database again.
  - {id: reclaim_again, when: defragment and (join + replace) | length > 0, include: parts/reclaim-space}
  - id: release
    include: parts/release-holds
    with: {thaw: "${{ thaw }}", control_planes: "${{ control_planes }}", start_clients: "${{ start_clients and quorum in ['kept', 'start'] }}"}
  - id: final
    phase: {title: Take a backup, running: Taking a backup, done: Took a backup}
    include: backup
    with: {copies: false, prune: false, purpose: after-recovery}
  - {id: tell, do: {members.tell: {client_urls: "${{ served }}", peer_urls: "${{ cluster.known_peer_urls }}"}}}
  - {id: result, do: {plan.result: {text: "Recovered ${{ cluster.name }}"}}}
  - id: nodes
    for_each: facts.plane.next_steps
    do: {plan.next_step: {text: "${{ item.text }}", command: "${{ item.command }}"}}
  - id: missing
    when: facts.plane.next_steps | length == 0
    do: {plan.next_step: {text: "${{ advice }}", command: "${{ advice_command }}"}}
  - id: clients
    when: departed | length > 0 or spares | length > 0 or promote | length > 0
    do:
      plan.next_step:
        text: "Update the list of members in clients, load balancers and configuration management"
        command: etcdops members
