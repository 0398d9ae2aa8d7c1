title: Restore ${{ cluster.name }} from backup ${{ backup.name }}
description: |
  Restores all members from one verified backup, with its users, passwords and v2 keys. Later writes are lost. The new data directories are
  built before etcd is stopped, and the old ones are kept. A new cluster token keeps old members from joining.
parameters:
  backup: {type: backup, default: backups.newest_verified, help: The backup to restore.}
  members:
    type: host
    many: true
    default: (inventory.alive | selectattr('name', 'in', backup.member_hosts) | list) or inventory.alive_members or inventory.alive
    help: "The hosts of the restored cluster (default: the last known members, or those in the backup if it has more, except dead hosts)."
  without: {type: text, many: true, default: "${{ [] }}", help: "The abandoned hosts, which are fenced with their data in place."}
  options: {type: object, default: {}, help: "What the operator has chosen for the revision, the leases and the old data."}
  upload: {type: choice, values: [auto, once, each], default: auto, fallback: each, help: "Upload to each member, or once and let the others join."}
  copy_of: {type: text, default: none, help: The host from whose data directory the backup was just made.}
  defragment: {type: bool, default: false, help: Compact and defragment a database that has reached its quota.}
  followed: {type: bool, default: false, help: Later steps of the same plan take a backup and advise on missing members.}
facts:
  etcd: {hosts: "${{ inventory.alive }}", do: {service.inspect: {}}}
  # Refuses a host whose etcd runs outside its unit, where it could not be fenced.
  units: {hosts: "${{ inventory.alive | rejectattr('name', 'in', without) | list }}", do: {service.inspect: {by_unit: true}}}
  plane: {do: {control_plane.inspect: {}}}
  restore:
    do:
      recovery.from_backup:
        backup: ${{ backup }}
        members: ${{ members }}
        without: ${{ without }}
        options: ${{ options }}
        upload: ${{ upload }}
        copy_of: ${{ copy_of }}
        followed: ${{ followed }}
briefing: facts.restore
let:
  stopped: ${{ facts.restore.stopped | sort | join(', ') }}
  restored: ${{ facts.restore.restored }}
  joiners: ${{ facts.restore.joiners }}
requires:
  - parts/check-restore: {backup: "${{ backup }}", restore: "${{ facts.restore }}", without: "${{ without }}", defragment: "${{ defragment }}"}
steps:
  - id: prepared
    phase: &build
      title: Build new data directories from the backup${{ facts.restore.on_first }}
      running: Building new data directories from the backup${{ facts.restore.on_first }}
      done: Built new data directories from the backup${{ facts.restore.on_first }}
    when: facts.restore.builds_first
    include: prepare-restore
    with: &prepare
      backup: ${{ backup }}
      members: ${{ restored }}
      build: ${{ facts.restore.build }}
      bump: ${{ facts.restore.bump }}
      initial_cluster: ${{ facts.restore.initial_cluster }}

  # Pause configuration management, which would start etcd again.
  - id: frozen
    hosts: ${{ facts.restore.stopped }}
    hold: {config.freeze: {at_most: 8h}}
    steps:
      # Prepare the hosts that are new to the cluster, or that have lost their settings or files.
      - id: fresh
        phase:
          title: Set up ${{ facts.restore.blank | join(', ') }}
          running: Setting up ${{ facts.restore.blank | join(', ') }}
          done: Set up ${{ facts.restore.blank | join(', ') }}
        for_each: facts.restore.blank
        steps:
          # Give the host its certificates and TLS settings.
          - {id: tls, include: parts/set-up-tls, with: {host: "${{ item }}", backup: "${{ backup.name }}"}}
          # Give it the other settings of the cluster.
          - id: settings
            when: item in facts.restore.unconfigured
            include: parts/restore-settings
            with: {host: "${{ item }}", restore: "${{ facts.restore }}", size: "${{ 0 if defragment else backup.size }}"}

      # Keep clients and Kubernetes stopped until the restored cluster serves.
      - id: clients
        hold: {clients.stop: {}}
        also: {hosts: "${{ facts.plane.hosts }}", hold: {control_plane.stop: {}}}
        steps:
          - id: old
            phase:
              title: Stop and fence etcd on ${{ stopped }}
              running: Stopping etcd on ${{ stopped }}
              done: Stopped and fenced etcd on ${{ stopped }}
            include: parts/stop-and-fence
            with: {hosts: "${{ facts.restore.stopped }}", last: "${{ cluster.leader.host if cluster.leader else none }}"}
          # Read Patroni's last state from the stopped members, before their data is moved.
          - id: final
            when: facts.restore.revoke is not none
            do: {recovery.refresh_patroni: {revoke: "${{ facts.restore.revoke }}", among: "${{ facts.restore.stopped }}"}}

          - id: moved_off
            phase: &move
              title: Move the old data to ${{ facts.restore.kept_on or 'the backup store' }}
              running: Moving the old data to ${{ facts.restore.kept_on or 'the backup store' }}
              done: Moved the old data to ${{ facts.restore.kept_on or 'the backup store' }}
            when: facts.restore.sent_away | length > 0
            include: parts/vacate-to-host
            with: {hosts: "${{ facts.restore.sent_away }}", kept_on: "${{ facts.restore.kept_on }}", kept_in: "${{ facts.restore.kept_in }}"}
            if_stuck: >-
              nothing is deleted before ${{ facts.restore.kept_on }} has a complete copy; once ${{ facts.restore.kept_on }} is reachable and
              has disk space: etcdops resume ${{ run.id }}; to use another host instead: repeat the recovery with another --old-data-to
          - id: saved
            phase: *move
            when: facts.restore.stored | length > 0
            include: parts/vacate-to-store
            with: {hosts: "${{ facts.restore.stored }}"}
          - {id: restored, phase: *build, when: not facts.restore.builds_first, include: prepare-restore, with: *prepare}

          # Move the data directory aside on the hosts that are left out, or that join later.
          - {id: aside, hosts: "${{ facts.restore.other_data }}", do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}}
          # Move their separate WAL aside too.
          - {id: wal_aside, hosts: "${{ facts.restore.other_logs }}", do: {file.move_aside: {path: "${{ facts.etcd.wal_dir }}"}}}
          # After an interruption, a recovery starts restored data as it finds it. The settings must be in place by then.
          - id: configure
            title: Configure the hosts that are new to the cluster
            hosts: ${{ facts.restore.newcomers }}
            do:
              etcd.configure:
                initial_cluster: ${{ facts.restore.initial_cluster }}
                state: new
                name: ${{ facts.etcd.name }}
                token: etcdops-${{ run.id }}

          - id: new
            phase:
              title: Start etcd${{ facts.restore.on_first }} with the restored data
              running: Starting etcd${{ facts.restore.on_first }} with the restored data
              done: Started etcd${{ facts.restore.on_first }} with the restored data
            include: parts/use-restored-data
            with: {hosts: "${{ restored }}", initial_cluster: "${{ facts.restore.initial_cluster }}"}
          # Revoke stale locks and leader keys before any client can read them.
          - id: revoke
            when: facts.restore.revoke is not none
            hosts: ${{ restored }}
            do: {etcd.revoke_leases: {revoke: "${{ steps.final.revoke }}", backup: "${{ backup }}"}}
          # Start all members at once.
          - id: start
            when: not facts.restore.in_turn
            hosts: ${{ restored }}
            do: {service.start: {enable: true, unfence: true}}
            within: 2m
          # Or start them one at a time. Members that compare their data at the start, as kubeadm's do, would wait 7 s for each other.
          - id: start_in_turn
            when: facts.restore.in_turn
            hosts: ${{ restored }}
            at_once: 1
            do: {service.start: {enable: true, unfence: true}}
            within: 2m
          - id: agreed
            title: Wait until all members have the restored data
            do: {wait: {}}
            expect:
              - cluster: {quorum: true}
              - content:
                  equal_on: ${{ restored }}
                  quorum: true
                  backup: ${{ backup }}
                  revision: ${{ facts.restore.revision }}
                  keys: ${{ backup.keys }}
            within: 5m

          # Shrink a database that has reached its quota.
          - {id: reclaim, when: defragment, include: parts/reclaim-space}
          # Disarm a restored NOSPACE alarm, which blocks writes.
          - {id: disarm, when: "'NOSPACE' in backup.alarms", do: {etcd.alarm_disarm: {alarm: nospace}}}
          # Disarm a restored CORRUPT alarm. It was about the old members, and all new ones start from the same database.
          - {id: disarm_corrupt, when: "'CORRUPT' in backup.alarms", do: {etcd.alarm_disarm: {alarm: corrupt}}}

          - id: v2_keys
            title: Write the v2 keys back and verify them
            when: facts.restore.v2_host is not none
            do:
              v2.restore: {backup: "${{ backup }}", host: "${{ facts.restore.v2_host }}", pause_patroni: "${{ facts.restore.pause_patroni }}"}

      - id: grow
        phase:
          title: Add ${{ joiners | join(', ') }} with the data of ${{ restored[0] }}
          running: Adding ${{ joiners | join(', ') }} with the data of ${{ restored[0] }}
          done: Added ${{ joiners | join(', ') }} with the data of ${{ restored[0] }}
        for_each: joiners
        if_stuck: "or plan again from the present state: etcdops recover"
        steps:
          # Add a new member on the host. etcd sends it the data.
          - id: join
            include: join-member
            with:
              host: ${{ item }}
              recovery: ${{ facts.restore.for_joins }}
              compacted: ${{ defragment }}
              old_data_to: ${{ facts.restore.old_data_to }}

      - id: members
        phase: {title: Verify reads and writes, running: Verifying reads and writes, done: Verified reads and writes}
        include: parts/prove-members
        with: {hosts: "${{ members }}"}

  # Wait for the Kubernetes API servers that were stopped.
  - id: control_plane
    when: facts.plane.hosts | length > 0
    include: parts/await-control-plane
    with: {hosts: "${{ facts.plane.hosts }}", members: "${{ members }}"}
  # Report the state of the restored cluster.
  - {id: report, do: {cluster.report: {}}}
