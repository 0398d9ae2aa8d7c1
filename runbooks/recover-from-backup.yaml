title: Bring ${{ cluster.name }} back from ${{ backup.name }}
description: |
  All members at once from one verified backup, with a fresh cluster token, so that no old member can join. The new data directories are
  made next to the old ones before anything stops; then stop and fence, swap, start. Old data directories are kept; if disks cannot hold
  old and new data, the old data is copied to another host first, and only then deleted. Everything written after the backup is lost; users
  and passwords are again those of the backup. If a host lacks the tool that restores, another host restores for it.
parameters:
  backup: {type: backup, default: backups.newest_verified, help: The backup.}
  members:
    type: host
    many: true
    default: (inventory.alive | selectattr('name', 'in', backup.member_hosts) | list) or inventory.alive_members or inventory.alive
    help: The hosts that make up the new cluster (default those of the last known members, or of the backup's if they are more, without the dead).
  bump:
    type: number
    default: 0
    help: Raise the revision by this much, so that watching clients (Kubernetes) start over automatically.
  old_data_on:
    type: host
    default: none
    help: If the disks cannot hold both, the old data is copied to this host before anything is restored.
  old_data_path: {type: text, default: none, help: "The folder there: it exists, and is absolute."}
  raise: {type: bool, default: false, help: "Raise it by 1000000000, or by twice the highest revision that is known if that is more."}
facts:
  etcd: {hosts: "${{ inventory.alive }}", do: {service.inspect: {by_unit: true}}}
  restore:
    do:
      recovery.from_backup:
        backup: ${{ backup }}
        members: ${{ members }}
        bump: ${{ bump }}
        raise: ${{ raise }}
        old_data_on: ${{ old_data_on }}
        old_data_path: ${{ old_data_path }}
        known: ${{ cluster.known }}
let:
  leaving: ${{ facts.restore.leaving }}
  new_cluster: ${{ facts.restore.initial_cluster }}
  named: ${{ members | map(attribute='name') | list }}
requires:
  - backup: {is: "${{ backup }}", verified: true, restorable: true}
  - parts/replaceable: {backup: "${{ backup }}"}
  - v2_data: {on: "${{ inventory.alive }}", backup: "${{ backup }}"}
  # The database and its first growth; a log file of 64 MB, and the next one; the upload. Data for another host takes
  # space twice for a while: as a directory with a log file, and packed.
  - disk:
      of: ${{ members }}
      found: ${{ facts.etcd.all }}
      free: ${{ backup.size * 2 }}
      log: 134217728
      own: ${{ backup.size }}
      helper: ${{ facts.restore.helper }}
      helping: ${{ backup.size * 2 + 67108864 }}
      leaving: ${{ leaving }}
      kept_on: ${{ old_data_on }}
      kept_in: ${{ old_data_path }}
      hint: "${{ 'or name another host or folder' if old_data_on else 'or move the old data first, to an existing folder' }}: --old-data-to HOST:PATH"
  - old_data: {of: "${{ leaving }}", found: "${{ facts.etcd.all }}", on: "${{ old_data_on or '' }}", folder: "${{ old_data_path }}"}
  # What is noted of this run on each host that it stops.
  - disk: {of: "${{ facts.restore.stopped }}", own: 1048576}
  - clock: {of: "${{ members }}", within: 60s}
  - certificates: {of: "${{ members }}"}
  - restorable:
      on: ${{ members }}
      version: ${{ backup.storage_version }}
      bump: ${{ facts.restore.bump }}
      helper: ${{ facts.restore.helper }}
      lent: ${{ facts.restore.lent }}
  - members_listen: {found: "${{ facts.etcd.all | selectattr('host', 'in', named) | list }}"}
  - configurable: {of: "${{ facts.restore.newcomers }}", begins: "${{ new_cluster }}"}
  - quota: {of: "${{ members }}", above: "${{ backup.size }}"}
steps:
  - {id: loss, do: {confirm: {question: "${{ facts.restore.loss }} Continue?"}}}
  - id: prepared
    title: Nothing has been stopped yet
    when: leaving | length == 0
    include: prepare-restore
    with:
      backup: ${{ backup }}
      members: ${{ members }}
      able: ${{ facts.restore.able }}
      helper: ${{ facts.restore.helper }}
      lent: ${{ facts.restore.lent }}
      bump: ${{ facts.restore.bump }}
      initial_cluster: ${{ new_cluster }}
  - id: frozen
    hosts: ${{ facts.restore.stopped }}
    hold: {config.freeze: {at_most: 8h}}
    steps:
      - id: clients
        hold: {clients.stop: {}}
        steps:
          - id: old
            include: parts/stop-and-fence
            with: {hosts: "${{ facts.restore.stopped }}", last: "${{ cluster.leader.host if cluster.leader else none }}"}
          - id: moved_off
            title: Copy old data away from hosts that cannot hold both, and delete it only once all of it is copied
            when: leaving | length > 0
            if_stuck: >-
              nothing is deleted before ${{ old_data_on }} has a complete copy; once ${{ old_data_on }} answers and has room:
              etcdops resume ${{ run.id }}; if it never will: etcdops runs abandon ${{ run.id }}, then start again with another host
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
          - id: restored
            title: Restore after the old data has left the hosts
            when: leaving | length > 0
            include: prepare-restore
            with:
              backup: ${{ backup }}
              members: ${{ members }}
              able: ${{ facts.restore.able }}
              helper: ${{ facts.restore.helper }}
              lent: ${{ facts.restore.lent }}
              bump: ${{ facts.restore.bump }}
              initial_cluster: ${{ new_cluster }}
          - {id: aside, hosts: "${{ facts.restore.other_data }}", do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}}
          - {id: wal_aside, hosts: "${{ facts.restore.other_logs }}", do: {file.move_aside: {path: "${{ facts.etcd.wal_dir }}"}}}
          - {id: new, include: parts/use-restored-data, with: {hosts: "${{ members }}", initial_cluster: "${{ new_cluster }}"}}
          - id: configure
            title: Hosts that the backup does not know, and those that are not configured
            hosts: ${{ facts.restore.newcomers }}
            do:
              etcd.configure:
                initial_cluster: "${{ new_cluster }}"
                state: new
                name: "${{ facts.etcd.name }}"
                token: "etcdops-${{ run.id }}"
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
            title: Before clients come back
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
          - {id: disarm, when: "'NOSPACE' in backup.alarms", do: {etcd.alarm_disarm: {alarm: nospace}}}
          # The alarm was about the old members. All new ones start from the same database.
          - {id: disarm_corrupt, when: "'CORRUPT' in backup.alarms", do: {etcd.alarm_disarm: {alarm: corrupt}}}
      - {id: members, include: parts/prove-members, with: {hosts: "${{ members }}"}}
  - {id: report, do: {cluster.report: {}}}
  - {id: afterwards, do: {note: {text: "${{ facts.restore.afterwards }}"}}}
