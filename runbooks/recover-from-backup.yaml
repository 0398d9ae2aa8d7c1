title: Restore ${{ cluster.name }} from backup ${{ backup.name }}
description: |
  Restores all members from one verified backup. Writes made after the backup are lost, and users and passwords revert to those in the backup.
  The new data directories are built next to the old ones before etcd is stopped. A new cluster token keeps old members from joining.
  The old data directories are kept. If a disk cannot hold both, the old data can be moved to the backup store or another host first.
  If a member has no fitting
  etcdutl or etcdctl, etcdops builds the data directories itself.
parameters:
  backup: {type: backup, default: backups.newest_verified, help: The backup to restore.}
  members:
    type: host
    many: true
    default: (inventory.alive | selectattr('name', 'in', backup.member_hosts) | list) or inventory.alive_members or inventory.alive
    help: "The hosts of the restored cluster (default: the last known members, or those in the backup if it has more, except dead hosts)."
  bump:
    type: number
    default: 0
    help: Bump the revision by this amount, so that watchers such as Kubernetes resynchronize.
  old_data_to_backups: {type: bool, default: false, help: Move the old data to the backup store before the restore.}
  old_data_on:
    type: host
    default: none
    help: Move the old data to this host before the restore, if the disks cannot hold both old and new data.
  old_data_path: {type: text, default: none, help: The absolute path of an existing directory on that host.}
  raise:
    type: bool
    default: none
    help: "Bump the revision by 1000000000, or by twice the highest known revision if that is more (default: with keys under /registry/)."
  without: {type: text, many: true, default: "${{ [] }}", help: "The abandoned hosts, which are fenced with their data in place."}
  defragment: {type: bool, default: false, help: Compact and defragment a database that has reached its quota.}
  followed: {type: bool, default: false, help: Later steps of the same plan take a backup and advise on missing members.}
  copy_of: {type: text, default: none, help: The host from whose data directory the backup was just made. `recover --from-copy` sets this.}
  leases:
    type: text
    default: "'locks'"
    help: "The leases to revoke before clients connect: locks (recognized leader keys and locks, if writes may be lost), all or none."
facts:
  etcd: {hosts: "${{ inventory.alive }}", do: {service.inspect: {}}}
  units: {hosts: "${{ inventory.alive | rejectattr('name', 'in', without) | list }}", do: {service.inspect: {by_unit: true}}}
  plane: {do: {control_plane.inspect: {among: "${{ inventory.alive }}"}}}
  restore:
    do:
      recovery.from_backup:
        backup: ${{ backup }}
        members: ${{ members }}
        bump: ${{ bump }}
        raise: ${{ raise }}
        old_data_on: ${{ old_data_on }}
        old_data_path: ${{ old_data_path }}
        old_data_to_backups: ${{ old_data_to_backups }}
        copy_of: ${{ copy_of }}
        without: ${{ without }}
        followed: ${{ followed }}
        leases: ${{ leases }}
        known: ${{ cluster.known }}
let:
  leaving: ${{ facts.restore.leaving }}
  leaving_logs: ${{ facts.etcd.all | selectattr('wal_dir') | selectattr('host', 'in', leaving) | map(attribute='host') | list }}
  new_cluster: ${{ facts.restore.initial_cluster }}
  stopped: ${{ facts.restore.stopped | sort | join(', ') }}
  named: ${{ members | names }}
requires:
  - backup: {is: "${{ backup }}", verified: true, restorable: true}
  - parts/replaceable: {backup: "${{ backup }}", without: "${{ without }}"}
  - v2_data: {on: "${{ inventory.alive }}", backup: "${{ backup }}"}
  # Space for the database, its initial growth, two WAL files of 64 MB, and the upload.
  - disk:
      of: ${{ members }}
      found: ${{ facts.etcd.all }}
      free: ${{ backup.size * 2 }}
      log: 134217728
      own: ${{ backup.size }}
      leaving: ${{ leaving }}
      kept_on: ${{ old_data_on }}
      kept_in: ${{ old_data_path }}
      kept_in_backups: ${{ old_data_to_backups }}
      hint: >-
        ${{ 'or use another host or directory:' if leaving else 'or move the old data away first: --old-data-to backups, or' }}
        --old-data-to HOST:PATH
  - old_data:
      of: ${{ leaving if old_data_on else [] }}
      found: ${{ facts.etcd.all }}
      on: ${{ old_data_on or '' }}
      folder: ${{ old_data_path }}
  # Space for the journal on each host that is stopped.
  - disk: {of: "${{ facts.restore.stopped }}", own: 1048576}
  - clock: {of: "${{ members }}", within: 60s}
  - certificates: {of: "${{ members }}"}
  - restorable:
      on: ${{ members }}
      version: ${{ backup.storage_version }}
      bump: ${{ facts.restore.bump }}
      build: ${{ facts.restore.build }}
  - recovered_version: {on: "${{ members }}", backup: "${{ backup }}"}
  - members_listen: {found: "${{ facts.etcd.all | selectattr('host', 'in', named) | list }}"}
  - configurable: {of: "${{ facts.restore.newcomers }}", begins: "${{ new_cluster }}"}
  - quota: {of: "${{ members }}", above: "${{ 0 if defragment else backup.size }}"}
steps:
  - {id: impact, do: {plan.impact: {data_loss: "${{ facts.restore.data_loss }}"}}}
  - {id: warnings, do: {plan.warn: {text: "${{ facts.restore.warnings }}"}}}
  - id: prepared
    phase:
      title: Build new data directories from the backup
      running: Building new data directories from the backup
      done: Built new data directories from the backup
    when: leaving | length == 0
    include: prepare-restore
    with: &prepare
      backup: ${{ backup }}
      members: ${{ members }}
      build: ${{ facts.restore.build }}
      bump: ${{ facts.restore.bump }}
      initial_cluster: ${{ new_cluster }}
  - id: frozen
    hosts: ${{ facts.restore.stopped }}
    hold: {config.freeze: {at_most: 8h}}
    steps:
      - id: fresh
        for_each: facts.restore.newcomers
        steps:
          - {id: tls, include: parts/set-up-tls, with: {host: "${{ item }}"}}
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
          - id: final
            when: facts.restore.revoke is not none
            do:
              recovery.refresh_patroni:
                revoke: ${{ facts.restore.revoke }}
                among: ${{ facts.restore.stopped }}
                known: ${{ cluster.known }}
          - id: moved_off
            phase:
              title: Move the old data to ${{ old_data_on }}
              running: Moving the old data to ${{ old_data_on }}
              done: Moved the old data to ${{ old_data_on }}
            when: leaving | length > 0 and old_data_on is not none
            if_stuck: >-
              nothing is deleted before ${{ old_data_on }} has a complete copy; once ${{ old_data_on }} is reachable and has disk space:
              etcdops resume ${{ run.id }}; to use another host instead: repeat the recovery with another --old-data-to
            steps:
              - id: send
                hosts: ${{ leaving }}
                at_once: 4
                do:
                  etcd.send_data:
                    data_dir: ${{ facts.etcd.data_dir }}
                    wal_dir: ${{ facts.etcd.wal_dir }}
                    to: ${{ old_data_on }}
                    folder: ${{ old_data_path }}
                timeout: 12h
              - id: delete
                hosts: ${{ leaving }}
                do:
                  etcd.delete_data:
                    data_dir: ${{ facts.etcd.data_dir }}
                    wal_dir: ${{ facts.etcd.wal_dir }}
                    kept_on: ${{ old_data_on }}
                    kept: ${{ steps.send.path }}
                    sha256: ${{ steps.send.sha256 }}
                    size: ${{ steps.send.size }}
                timeout: 4h
          - id: saved
            phase:
              title: Move the old data to the backup store
              running: Moving the old data to the backup store
              done: Moved the old data to the backup store
            when: leaving | length > 0 and old_data_on is none
            steps:
              - {id: data_aside, hosts: "${{ leaving }}", do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}}
              - {id: log_aside, hosts: "${{ leaving_logs }}", do: {file.move_aside: {path: "${{ facts.etcd.wal_dir }}"}}}
              - id: move
                hosts: ${{ leaving }}
                do: {etcd.move_old_data: {data_dir: "${{ facts.etcd.data_dir }}", wal_dir: "${{ facts.etcd.wal_dir }}"}}
                timeout: 12h
          - id: restored
            phase:
              title: Build new data directories from the backup
              running: Building new data directories from the backup
              done: Built new data directories from the backup
            when: leaving | length > 0
            include: prepare-restore
            with: *prepare
          - {id: aside, hosts: "${{ facts.restore.other_data }}", do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}}
          - {id: wal_aside, hosts: "${{ facts.restore.other_logs }}", do: {file.move_aside: {path: "${{ facts.etcd.wal_dir }}"}}}
          # After an interruption, a recovery starts restored data as it finds it. The settings must be in place by then.
          - id: configure
            title: Configure the hosts that are new to the cluster
            hosts: ${{ facts.restore.newcomers }}
            do:
              etcd.configure:
                initial_cluster: "${{ new_cluster }}"
                state: new
                name: "${{ facts.etcd.name }}"
                token: "etcdops-${{ run.id }}"
          - id: new
            phase:
              title: Start etcd with the restored data
              running: Starting etcd with the restored data
              done: Started etcd with the restored data
            include: parts/use-restored-data
            with: {hosts: "${{ members }}", initial_cluster: "${{ new_cluster }}"}
          - id: revoke
            when: facts.restore.revoke is not none
            hosts: ${{ members }}
            do: {etcd.revoke_leases: {revoke: "${{ steps.final.revoke }}", backup: "${{ backup }}"}}
          - id: start
            when: not facts.restore.in_turn
            hosts: ${{ members }}
            do: {service.start: {enable: true, unfence: true}}
            within: 2m
          # Members that compare their data at the start, as kubeadm's do, would wait 7 s for each other that starts as well.
          - id: start_in_turn
            when: facts.restore.in_turn
            hosts: ${{ members }}
            at_once: 1
            do: {service.start: {enable: true, unfence: true}}
            within: 2m
          - id: agreed
            title: Wait until all members have the restored data
            do: {wait: {}}
            expect:
              - cluster: {quorum: true}
              - content:
                  equal_on: ${{ members }}
                  quorum: true
                  backup: ${{ backup }}
                  revision: ${{ facts.restore.revision }}
                  keys: ${{ backup.keys }}
            within: 5m
          - {id: reclaim, when: defragment, include: parts/reclaim-space}
          - {id: disarm, when: "'NOSPACE' in backup.alarms", do: {etcd.alarm_disarm: {alarm: nospace}}}
          # The alarm was about the old members. All new ones start from the same database.
          - {id: disarm_corrupt, when: "'CORRUPT' in backup.alarms", do: {etcd.alarm_disarm: {alarm: corrupt}}}
      - id: members
        phase: {title: Verify reads and writes, running: Verifying reads and writes, done: Verified reads and writes}
        include: parts/prove-members
        with: {hosts: "${{ members }}"}
  - id: control_plane
    when: facts.plane.hosts | length > 0
    include: parts/await-control-plane
    with: {hosts: "${{ facts.plane.hosts }}", members: "${{ members }}"}
  - {id: report, do: {cluster.report: {}}}
  - id: result
    do: {plan.result: {text: "Restored ${{ cluster.name }} at revision ${{ facts.restore.revision }}"}}
  - id: next_steps
    for_each: facts.restore.next_steps
    do: {plan.next_step: {text: "${{ item.text }}", command: "${{ item.command }}"}}
