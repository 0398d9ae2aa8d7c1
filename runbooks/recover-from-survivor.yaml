title: Rebuild ${{ cluster.name }} from the surviving member ${{ source }} (force-new-cluster)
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
  raise: {type: bool, default: true, help: Raise the revision if the survivor may lack writes.}
  then: {type: text, default: "''", help: The command that finishes the recovery if this run is only its first part.}
  old_data_to: {type: text, default: "''", help: "Where a host's old data goes before it joins: backups or HOST:PATH (default: it stays)."}
  command: {type: text, default: none, help: "The command of this plan, if it is not `recover --force-new-cluster`."}
  leases:
    type: text
    default: "'locks'"
    help: "The leases to revoke before clients connect: locks (recognized leader keys and locks, if writes may be lost), all or none."
facts:
  dead: {do: {recovery.dead: {}}}
  data: {hosts: "${{ inventory.alive }}", do: {etcd.survey: {}}}
  etcd: {hosts: "${{ inventory.alive }}", unreachable: skip, do: {service.inspect: {}}}
  # Refuses a host whose etcd runs outside its unit, where it could not be fenced.
  units: {hosts: "${{ inventory.alive | rejectattr('name', 'in', without) | list }}", unreachable: skip, do: {service.inspect: {by_unit: true}}}
  plane: {do: {control_plane.inspect: {}}}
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
briefing: facts.rebuild
let:
  source: ${{ facts.rebuild.survivor }}
  joiners: ${{ facts.rebuild.joiners }}
  stopped: ${{ facts.rebuild.stopped | sort | join(', ') }}
requires:
  # Space for the survivor's archive, on its host and in the backup store, and for the journal on each host.
  - disk: {of: ["${{ source }}"], own: "${{ facts.rebuild.own_space }}", library: "${{ facts.rebuild.copy_size }}"}
  - disk: {of: "${{ facts.rebuild.stopped }}", own: 1MiB}
  - newest:
      is: ${{ source }}
      dead: ${{ run.dead }}
      members: ${{ facts.dead.members }}
      seen: ${{ facts.rebuild.latest }}
      named: ${{ survivor is not none }}
      discarded: ${{ facts.rebuild.discarded }}
  - service: {on: "${{ source }}", exists: true, may_override: force-new-cluster}
  - recovered_version: {on: ["${{ source }}"]}
  - clock: {of: ["${{ source }}"], within: 60s}
  - certificates: {of: "${{ facts.rebuild.members }}"}
  - quota: {of: ["${{ source }}"], above: "${{ 0 if defragment else facts.rebuild.size }}"}
steps:
  # Pause configuration management, which would start etcd again.
  - id: frozen
    hosts: ${{ facts.rebuild.stopped }}
    hold: {config.freeze: {at_most: 12h}}
    steps:
      # Keep clients and Kubernetes stopped until the survivor serves.
      - id: clients
        hold: {clients.stop: {}}
        also: {hosts: "${{ facts.plane.hosts }}", hold: {control_plane.stop: {}}}
        steps:
          - id: old
            phase:
              title: Stop ${{ stopped }} and save a copy of ${{ facts.rebuild.saved }}
              running: Stopping ${{ stopped }} and saving ${{ facts.rebuild.saved }}
              done: Stopped ${{ stopped }} and saved ${{ facts.rebuild.saved }}
            include: parts/stop-and-fence
            with: {hosts: "${{ facts.rebuild.stopped }}"}
          # Archive the survivor's data directory on its host.
          - {id: archive, when: facts.rebuild.archives, hosts: "${{ source }}", do: {backup.copy: {}}, timeout: 1h}
          # Without the disk space for an archive, download its database.
          - id: database
            when: not facts.rebuild.archives
            hosts: ${{ source }}
            do:
              backup.fetch:
                path: ${{ facts.data.data_dir }}/member/snap/db
                database_of: ${{ facts.data.cluster_id }}
                purpose: before-force-new-cluster
            timeout: 4h

          - id: alone
            phase:
              title: Start ${{ source }} as a single-member cluster
              running: Starting ${{ source }} as a single-member cluster
              done: Started ${{ source }} as a single-member cluster
            include: parts/force-new-cluster
            with:
              survivor: ${{ source }}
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
          # Add a new member on the host.
          - id: join
            include: join-member
            with:
              host: ${{ joiner }}
              like: ${{ source }}
              recovering: true
              dialled: true
              size: ${{ facts.rebuild.size }}
              compacted: ${{ defragment }}
              old_data_to: ${{ old_data_to }}
              command: ${{ command or facts.rebuild.command }}
          # Prepare the next host meanwhile. etcd accepts its member only after this one has been connected for 5 s.
          - id: next
            hosts: ${{ facts.rebuild.next[joiner] }}
            steps:
              # Move its old data aside, unless the join sends that to another host.
              - {id: next_aside, when: "':' not in old_data_to", do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}}
              # Write its settings.
              - id: next_ready
                do: {etcd.configure: {initial_cluster: "${{ (cluster.named_peers + [host.as_member]) | sort | join(',') }}", state: existing}}
          # Download a small archive during the same wait, now that two hosts have the data.
          - id: fetch
            when: joiner == facts.rebuild.downloads_after
            hosts: ${{ source }}
            do: &download {backup.fetch: {path: "${{ steps.archive.path }}", purpose: before-force-new-cluster}}
            timeout: 4h
      # Defragment again. A new member may replay the whole WAL, which fills its database.
      - {id: reclaim_again, when: defragment and joiners | length > 0, include: parts/reclaim-space}

      - id: members
        phase:
          title: Verify reads and writes${{ ', and store the copy as a backup' if facts.rebuild.downloads_late else '' }}
          running: Verifying reads and writes${{ ', and storing the copy' if facts.rebuild.downloads_late else '' }}
          done: Verified reads and writes${{ ', and stored the copy as a backup' if facts.rebuild.downloads_late else '' }}
        include: parts/prove-members
        with: {hosts: "${{ facts.rebuild.members }}"}

  # Download the archive, unless that was done between two joins.
  - {id: fetch_late, when: facts.rebuild.downloads_late, hosts: "${{ source }}", do: *download, timeout: 4h}
  # Delete the archive from the host, where it would fill etcd's disk.
  - {id: clear, when: facts.rebuild.archives, hosts: "${{ source }}", do: {file.discard: {path: "${{ steps.archive.path }}"}}}
  # Wait for the Kubernetes API servers that were stopped.
  - id: control_plane
    when: facts.plane.hosts | length > 0
    include: parts/await-control-plane
    with: {hosts: "${{ facts.plane.hosts }}", members: "${{ facts.rebuild.members }}"}
  # Report the state of the rebuilt cluster.
  - {id: report, do: {cluster.report: {}}}
