title: Rebuild ${{ cluster.name }} from the surviving member ${{ survivor_host }} (force-new-cluster)
description: |
  Recovers from permanent quorum loss. The member with the newest data becomes a single-member cluster, and the other reachable members rejoin
  it one at a time. All members are stopped and fenced first, and the survivor's data directory is saved as a backup.
  The plan is refused while an unreachable host could have newer data, unless that host is declared dead with --dead.
parameters:
  survivor: {type: host, default: none, help: "The host to rebuild from (default: the one with the newest data)."}
  grow: {type: bool, default: true, help: Add the other reachable members back.}
  onto: {type: host, many: true, default: "${{ [] }}", help: "The hosts of the rebuilt cluster (default: those of the survivor's members)."}
  overrule:
    type: host
    many: true
    default: ${{ [] }}
    help: Hosts whose data does not count toward a quorum, unless it is newer. Hosts outside `onto` never count.
  without: {type: text, many: true, default: "${{ [] }}", help: "The abandoned hosts, which are fenced with their data in place."}
  defragment: {type: bool, default: false, help: Compact and defragment a database that has reached its quota.}
  followed: {type: bool, default: false, help: Later steps of the same plan take a backup and advise on missing members.}
  raise: {type: bool, default: true, help: Raise the revision if the survivor has keys under /registry/ and may lack writes.}
  then: {type: text, default: "''", help: The command that finishes the recovery if this run is only its first part.}
  old_data_to: {type: text, default: "''", help: "Where a host's old data goes before it joins: backups or HOST:PATH (default: it stays)."}
  command: {type: text, default: none, help: "The command of this plan, if it is not `recover --force-new-cluster`."}
  leases:
    type: text
    default: "'locks'"
    help: "The leases to revoke before clients connect: locks (recognized leader keys and locks, if writes may be lost), all or none."
steps:
  - {id: impact, do: {plan.impact: {data_loss: "${{ facts.rebuild.data_loss }}"}}}
  - {id: second_outage, when: "then != ''", do: {plan.impact: {data_loss: writes between the backup and the restore}}}
  - {id: warnings, do: {plan.warn: {text: "${{ facts.rebuild.warnings }}"}}}
  - id: frozen
    hosts: ${{ facts.rebuild.stopped }}
    hold: {config.freeze: {at_most: 12h}}
    steps:
      - id: clients
        hold: {clients.stop: {}}
        also: {hosts: "${{ facts.plane.hosts }}", hold: {control_plane.stop: {}}}
        steps:
          - id: old
            phase:
              title: Stop ${{ stopped }} and save a copy of ${{ saved }}
              running: Stopping ${{ stopped }} and saving ${{ saved }}
              done: Stopped ${{ stopped }} and saved ${{ saved }}
            include: parts/stop-and-fence
            with: {hosts: "${{ facts.rebuild.stopped }}"}
          - {id: archive, when: archived, hosts: "${{ survivor_host }}", do: {backup.copy: {}}, timeout: 1h}
          - id: database
            when: not archived
            hosts: ${{ survivor_host }}
            do:
              backup.fetch:
                path: ${{ facts.data.data_dir }}/member/snap/db
                database_of: ${{ facts.data.cluster_id }}
                purpose: before-force-new-cluster
            timeout: 4h

          - id: alone
            phase:
              title: Start ${{ survivor_host }} as a single-member cluster
              running: Starting ${{ survivor_host }} as a single-member cluster
              done: Started ${{ survivor_host }} as a single-member cluster
            include: parts/force-new-cluster
            with:
              survivor: ${{ survivor_host }}
              rebuild: ${{ facts.rebuild }}
              named: ${{ survivor is not none }}
              defragment: ${{ defragment }}

      - id: grow
        phase:
          title: Add ${{ joiners | join(', ') }} to the cluster
          running: Adding ${{ joiners | join(', ') }} to the cluster
          done: Added ${{ joiners | join(', ') }} to the cluster
        for_each: joiners
        as: joiner
        if_stuck: "or plan again from the present state: etcdops recover"
        steps:
          - id: join
            include: join-member
            with:
              host: ${{ joiner }}
              like: ${{ survivor_host }}
              recovering: true
              dialled: true
              size: ${{ facts.rebuild.size }}
              compacted: ${{ defragment }}
              old_data_to: ${{ old_data_to }}
              command: ${{ command or own_command ~ dead_flags ~ without_flags }}
          # etcd accepts the next member only after this one has been connected for 5 s. Use that time to prepare the next host, and to
          # download the archive now that two hosts have the data.
          - id: next
            when: joiner != joiners | last
            hosts: ${{ facts.rebuild.next[joiner] }}
            steps:
              - {id: next_aside, when: "':' not in old_data_to", do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}}
              - {id: next_ready, do: {etcd.configure: {initial_cluster: "${{ initial_cluster }}", state: existing}}}
          - id: fetch
            when: downloads_early and joiner == joiners | first
            hosts: ${{ survivor_host }}
            do: {backup.fetch: {path: "${{ steps.archive.path }}", purpose: before-force-new-cluster}}
            timeout: 4h
      # A new member may replay the whole WAL, which fills its database again.
      - {id: reclaim_again, when: defragment and joiners | length > 0, include: parts/reclaim-space}

      - id: members
        phase:
          title: Verify reads and writes${{ ', and store the copy as a backup' if downloads_late else '' }}
          running: Verifying reads and writes${{ ', and storing the copy' if downloads_late else '' }}
          done: Verified reads and writes${{ ', and stored the copy as a backup' if downloads_late else '' }}
        include: parts/prove-members
        with: {hosts: "${{ members }}"}
  - id: fetch_late
    when: downloads_late
    hosts: ${{ survivor_host }}
    do: {backup.fetch: {path: "${{ steps.archive.path }}", purpose: before-force-new-cluster}}
    timeout: 4h
  # The backup store now has the archive, which would fill etcd's disk.
  - {id: clear, when: archived, hosts: "${{ survivor_host }}", do: {file.discard: {path: "${{ steps.archive.path }}"}}}
  - id: control_plane
    when: facts.plane.hosts | length > 0
    include: parts/await-control-plane
    with: {hosts: "${{ facts.plane.hosts }}", members: "${{ members }}"}
  - {id: report, do: {cluster.report: {}}}
  - id: result
    do: {plan.result: {text: "Recovered ${{ cluster.name }} from ${{ survivor_host }}"}}
  - id: next_steps
    for_each: facts.rebuild.next_steps
    do: {plan.next_step: {text: "${{ item.text }}", command: "${{ item.command }}"}}

requires:
  # Space for the survivor's archive, on its host and in the backup store, and for the journal on each host.
  - disk: {of: ["${{ survivor_host }}"], own: "${{ facts.rebuild.copy_size if archived else 1048576 }}", library: "${{ facts.rebuild.copy_size }}"}
  - disk: {of: "${{ facts.rebuild.stopped }}", own: 1048576}
  - newest:
      is: ${{ survivor_host }}
      among: ${{ inventory.hosts }}
      dead: ${{ run.dead }}
      members: ${{ facts.dead.members }}
      seen: ${{ facts.rebuild.latest }}
      named: ${{ survivor is not none }}
      discarded: ${{ facts.rebuild.discarded }}
  - service: {on: "${{ survivor_host }}", exists: true, may_override: force-new-cluster}
  - recovered_version: {on: ["${{ survivor_host }}"]}
  - clock: {of: ["${{ survivor_host }}"], within: 60s}
  - certificates: {of: "${{ members }}"}
  - quota: {of: ["${{ survivor_host }}"], above: "${{ 0 if defragment else facts.rebuild.size }}"}
facts:
  data: {hosts: "${{ inventory.alive }}", do: {etcd.survey: {}}}
  dead: {do: {recovery.dead: {copies_on: "${{ inventory.alive }}", known: "${{ cluster.known }}"}}}
  etcd: {hosts: "${{ inventory.alive }}", unreachable: skip, do: {service.inspect: {}}}
  units: {hosts: "${{ inventory.alive | rejectattr('name', 'in', without) | list }}", unreachable: skip, do: {service.inspect: {by_unit: true}}}
  plane: {do: {control_plane.inspect: {among: "${{ inventory.alive }}"}}}
  rebuild:
    do:
      recovery.from_survivor:
        survivor: ${{ survivor }}
        grow: ${{ grow }}
        onto: ${{ onto }}
        overrule: ${{ overrule }}
        without: ${{ without }}
        followed: ${{ followed }}
        raise: ${{ raise }}
        then: ${{ then }}
        moves_old_data: ${{ old_data_to != '' }}
        leases: ${{ leases }}
        known: ${{ cluster.known }}
let:
  survivor_host: ${{ facts.rebuild.survivor }}
  joiners: ${{ facts.rebuild.joiners }}
  members: ${{ [survivor_host] + joiners }}
  initial_cluster: ${{ (cluster.named_peers + [host.as_member]) | sort | join(',') }}
  # Downloading a large archive between two joins would delay the third member.
  downloads_early: ${{ archived and joiners | length > 1 and facts.rebuild.size < 134217728 }}
  downloads_late: ${{ archived and not downloads_early }}
  archived: ${{ facts.rebuild.has_room and facts.rebuild.stopped | length > 0 }}
  stopped: ${{ facts.rebuild.stopped | sort | join(', ') }}
  files: ${{ 'data directory' if archived else 'database' }}
  saved: ${{ 'its ' ~ files if stopped == survivor_host else 'the ' ~ files ~ ' of ' ~ survivor_host }}
  own_command: etcdops recover --force-new-cluster ${{ survivor_host | quote }}${{ ' --hosts ' ~ onto | names | join(',') | quote if onto else '' }}
  dead_flags: ${{ ([''] + run.dead | map('quote') | list) | join(' --dead ') }}
  without_flags: ${{ ([''] + without | map('quote') | list) | join(' --without ') }}
