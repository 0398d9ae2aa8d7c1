title: Rebuild ${{ cluster.name }} from the surviving member ${{ source }} (force-new-cluster)
description: |
  The member with the newest data becomes a single-member cluster, and the others rejoin it. All are fenced first, and the survivor's data is
  saved as a backup. The plan is refused while an unreachable host could have newer data, unless that host is declared dead with --dead.
parameters:
  survivor: {type: host, default: none, help: "The host to rebuild from (default: the one with the newest data)."}
  onto: {type: host, many: true, default: "${{ [] }}", help: "The hosts of the rebuilt cluster (default: those of the survivor's members)."}
  overrule: {type: host, many: true, default: "${{ [] }}", help: "Hosts whose data does not count toward a quorum, unless it is newer."}
  without: {type: text, many: true, default: "${{ [] }}", help: "The abandoned hosts, which are fenced with their data in place."}
  options: {type: object, default: {}, help: "What the operator has chosen for the revision, the leases and the old data."}
  defragment: {type: bool, default: false, help: Compact and defragment a database that has reached its quota.}
  part_of: {type: text, default: none, help: "The command of the full recovery, if later steps of this plan complete it."}
  then: {type: text, default: none, help: "The command that finishes the recovery, if this run only starts the survivor."}
facts:
  data: {hosts: "${{ inventory.alive }}", do: {etcd.survey: {}}}
  # Refuses a host whose etcd runs outside its unit, where it could not be fenced.
  units: {hosts: "${{ inventory.alive | rejectattr('name', 'in', without) | list }}", unreachable: skip, do: {service.inspect: {by_unit: true}}}
  plane: {do: {control_plane.inspect: {}}}
  rebuild:
    do:
      recovery.from_survivor:
        survivor: ${{ survivor }}
        onto: ${{ onto }}
        overrule: ${{ overrule }}
        without: ${{ without }}
        options: ${{ options }}
        part_of: ${{ part_of }}
        then: ${{ then }}
briefing: facts.rebuild
let:
  source: ${{ facts.rebuild.survivor }}
  joiners: ${{ facts.rebuild.joiners }}
  stopped: ${{ facts.rebuild.stopped | sort | join(', ') }}
requires:
  - parts/check-survivor: {rebuild: "${{ facts.rebuild }}", defragment: "${{ defragment }}"}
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
            with: {survivor: "${{ source }}", rebuild: "${{ facts.rebuild }}", defragment: "${{ defragment }}"}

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
              recovery: {like: "${{ source }}", size: "${{ facts.rebuild.size }}"}
              compacted: ${{ defragment }}
              old_data_to: ${{ facts.rebuild.old_data_to }}
              command: ${{ facts.rebuild.command }}
          # Save time while etcd accepts no further member.
          - {id: next, include: parts/use-wait-after-join, with: {joined: "${{ joiner }}", rebuild: "${{ facts.rebuild }}"}}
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
  - id: fetch_late
    when: facts.rebuild.downloads_late
    hosts: ${{ source }}
    do: {backup.fetch: {path: "${{ steps.archive.path }}", purpose: before-force-new-cluster}}
    timeout: 4h
  # Delete the archive from the host, where it would fill etcd's disk.
  - {id: clear, when: facts.rebuild.archives, hosts: "${{ source }}", do: {file.discard: {path: "${{ steps.archive.path }}"}}}
  # Wait for the Kubernetes API servers that were stopped.
  - id: control_plane
    when: facts.plane.hosts | length > 0
    include: parts/await-control-plane
    with: {hosts: "${{ facts.plane.hosts }}", members: "${{ facts.rebuild.members }}"}
  # Report the state of the rebuilt cluster.
  - {id: report, do: {cluster.report: {}}}
