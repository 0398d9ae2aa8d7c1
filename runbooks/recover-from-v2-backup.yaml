title: Restore ${{ cluster.name }} and its v2 data from backup ${{ backup.name }}
description: |
  Restores data of the v2 API (etcd 3.5 and older), with its users, roles and indexes. The backup is unpacked on one host before etcd is stopped.
  That host is started with force-new-cluster, its peer URL is corrected, and the other hosts rejoin it one at a time.
  Writes made after the backup are lost. The old data directories are kept.
parameters:
  backup: {type: backup, default: backups.newest_v2, help: A backup made by `backup --offline` or `backups add --v2-backup`.}
  host:
    type: host
    default: ((inventory.alive | selectattr('peer_url', 'in', backup.peer_urls) | list) or inventory.alive_members or inventory.alive) | first
    help: "The host that starts the new cluster (default: the first host of a member in the backup)."
  options: {type: object, default: {}, help: "What the operator has chosen for the revision, the leases and the old data."}
facts:
  etcd: {hosts: "${{ inventory.alive }}", do: {service.inspect: {by_unit: true}}}
  plane: {do: {control_plane.inspect: {}}}
  restore: {do: {recovery.from_v2_backup: {backup: "${{ backup }}", host: "${{ host }}", options: "${{ options }}"}}}
briefing: facts.restore
let:
  chosen: ${{ host.name }}
  stopped: ${{ facts.restore.stopped }}
  others: ${{ facts.restore.joiners }}
requires:
  - backup: {is: "${{ backup }}", verified: true, v2_backup: true}
  - parts/replaceable: {backup: "${{ backup }}"}
  - authentication: {lost: "${{ facts.restore.lost_authentication }}"}
  - service: {on: "${{ chosen }}", exists: true, may_override: force-new-cluster}
  # Space for the unpacked data, its initial growth, and the upload.
  - disk: {of: ["${{ chosen }}"], found: "${{ facts.etcd.all }}", free: "${{ backup.size * 2 }}", own: "${{ backup.size }}"}
  # Space for the journal on each host that is stopped.
  - disk: {of: "${{ stopped }}", own: 1MiB}
  - clock: {of: "${{ stopped }}", within: 60s}
  - certificates: {of: "${{ facts.restore.members }}"}
steps:
  - id: prepared
    phase:
      title: Unpack the backup on ${{ chosen }}
      running: Unpacking the backup on ${{ chosen }}
      done: Unpacked the backup on ${{ chosen }}
    hosts: ${{ chosen }}
    steps:
      # Upload the backup.
      - {id: upload, do: {file.put: {backup: "${{ backup }}", mode: "600"}}, timeout: 4h}
      # Unpack it next to the old data directory.
      - id: unpack
        do:
          etcd.restore:
            v2_backup: true
            packed: ${{ facts.restore.packed }}
            file: ${{ steps.upload.path }}
            sha256: ${{ steps.upload.sha256 }}
            into: ${{ facts.etcd.restore_into }}
            wal_into: ${{ facts.etcd.restore_wal_into }}
            initial_cluster: ${{ facts.etcd.as_member }}
        timeout: 1h
      # Delete the upload. It contains all of etcd's data, and would fill etcd's disk.
      - {id: clear, do: {file.discard: {path: "${{ steps.upload.path }}"}}}
  # Pause configuration management, which would start etcd again.
  - id: frozen
    hosts: ${{ stopped }}
    hold: {config.freeze: {at_most: 12h}}
    steps:
      # Keep clients and Kubernetes stopped until the first member serves.
      - id: clients
        hold: {clients.stop: {}}
        also: {hosts: "${{ facts.plane.hosts }}", hold: {control_plane.stop: {}}}
        steps:
          - id: old
            phase:
              title: Stop and fence etcd on ${{ stopped | sort | join(', ') }}
              running: Stopping etcd on ${{ stopped | sort | join(', ') }}
              done: Stopped and fenced etcd on ${{ stopped | sort | join(', ') }}
            include: parts/stop-and-fence
            with: {hosts: "${{ stopped }}"}
          # Read Patroni's last state from the stopped members, before their data is moved.
          - id: final
            when: facts.restore.revoke is not none
            do: {recovery.refresh_patroni: {revoke: "${{ facts.restore.revoke }}", among: "${{ stopped }}"}}
          - id: alone
            phase:
              title: Start ${{ chosen }} as a single-member cluster (force-new-cluster)
              running: Starting ${{ chosen }} as a single-member cluster (force-new-cluster)
              done: Started ${{ chosen }} as a single-member cluster (force-new-cluster)
            hosts: ${{ chosen }}
            steps:
              # Put the unpacked data in place.
              - id: new
                include: parts/use-restored-data
                with: {hosts: ["${{ chosen }}"], initial_cluster: "${{ facts.etcd.as_member }}"}
              # Revoke stale locks and leader keys before any client can read them.
              - id: revoke
                when: facts.restore.revoke is not none
                do: {etcd.revoke_leases: {revoke: "${{ steps.final.revoke }}", backup: "${{ backup }}", alone: true}}
              # Set force-new-cluster for one start.
              - id: forced
                hold: {service.override: {name: force-new-cluster, settings: "${{ facts.restore.forced_settings }}"}}
                steps:
                  # Start etcd as the only member.
                  - id: start
                    do:
                      etcd.force_new_cluster:
                        member: ${{ facts.restore.member }}
                        cluster: ${{ facts.restore.cluster }}
                        name: ${{ facts.etcd.name }}
                        peer_url: http://localhost:2380
                        client_url: ${{ host.client_url }}
                        version: ${{ facts.etcd.version }}
                        settings: ${{ facts.restore.forced_settings }}
                    expect: [{cluster: {quorum: true}}, {members: {count: 1, voters: 1}}]
                    within: 5m
              # Restart etcd with its normal settings.
              - {id: unforced, include: parts/restart-unforced, with: {host: "${{ chosen }}"}}
              # Raise the revision, so that watch clients resync.
              - id: raised
                when: facts.restore.raise_to > 0
                include: parts/restart-raised
                with: {host: "${{ chosen }}", data_dir: "${{ facts.etcd.data_dir }}", to: "${{ facts.restore.raise_to }}"}
              # Wait until the member is healthy.
              - {id: back, do: {wait: {}}, expect: [{cluster: {healthy: true}}], within: 5m}
              # Give the member the peer URL of its host.
              - id: peer_url
                when: host.peer_url is not none
                do: {member.update: {member: "${{ facts.restore.member }}", peer_url: "${{ host.peer_url }}"}}
                expect: [{cluster: {healthy: true}}]
                within: 1m
              # Disarm a restored NOSPACE alarm, which blocks writes.
              - {id: disarm, when: "'NOSPACE' in backup.alarms", do: {etcd.alarm_disarm: {alarm: nospace}}}
              # Verify a read and a write.
              - {id: prove, do: {etcd.prove: {}}, within: 1m}
      - id: grow
        phase:
          title: Add ${{ others | join(', ') }} back to the cluster
          running: Adding ${{ others | join(', ') }} back to the cluster
          done: Added ${{ others | join(', ') }} back to the cluster
        for_each: others
        as: joiner
        if_stuck: >-
          to continue without ${{ joiner }}: etcdops runs abandon ${{ run.id }}, then etcdops remove-member
          ${{ joiner }}, then etcdops add-member for each host that has not joined yet (${{ others | reject('eq', joiner) | join(', ') or 'none' }})
        steps:
          # Add a new member on the host.
          - id: join
            include: join-member
            with: {host: "${{ joiner }}", recovery: {like: "${{ chosen }}", size: "${{ backup.size }}"}}
      - id: members
        phase: {title: Verify reads and writes, running: Verifying reads and writes, done: Verified reads and writes}
        include: parts/prove-members
        with: {hosts: "${{ facts.restore.members }}"}
  # Wait for the Kubernetes API servers that were stopped.
  - id: api_servers
    when: facts.plane.hosts | length > 0
    include: parts/await-control-plane
    with: {hosts: "${{ facts.plane.hosts }}", members: "${{ facts.restore.members }}"}
  # Report the state of the restored cluster.
  - {id: report, do: {cluster.report: {}}}
