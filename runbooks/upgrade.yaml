title: ${{ 'Downgrade' if down else 'Upgrade' }} ${{ cluster.name }} to etcd ${{ target }}
description: |
  Moves all members to another version, one minor version and one member at a time, the leader last. Known obstacles are checked before the first
  change. Settings are validated against the new binary and changed together with it. If the new version cannot read the WAL, a raft snapshot is
  written first. If a member does not start, its host rolls back the binaries and settings, and the run stops.
parameters:
  to: {type: text, help: "The version: 3.6.16, or 3.6 for the newest available 3.6."}
  binaries: {type: text, default: none, help: "A local directory with etcd's binaries, or with one subdirectory per version."}
  package: {type: text, default: none, help: "The apt package that provides etcd, such as etcd-server."}
  command: {type: text, default: none, help: "A command that installs etcd $VERSION on the host."}
  down: {type: bool, default: false, help: Downgrade to an older version.}
  take_backup: {type: bool, default: true, help: Take and verify a backup first.}
let:
  target: ${{ facts.path.to }}
  from: "${{ dict(binaries=binaries) if binaries else dict(package=package) if package else dict(command=command) if command else none }}"
  # The work for the current version of the path.
  stage: ${{ facts.path.steps[version] }}
facts:
  path:
    do:
      etcd.upgrade_path:
        to: ${{ to }}
        hosts: ${{ cluster.hosts }}
        from: ${{ from }}
        down: ${{ down }}
        old: "${{ cluster.version is not none and cluster.version < '3.6' }}"
briefing: facts.path
requires:
  - cluster: {healthy: true}
  - bootstrap: {none_on: "${{ cluster.hosts }}"}
  # The new binaries, the old binaries and the data are often on one disk, and etcd exits if it is full.
  - disk:
      of: ${{ cluster.hosts if facts.path.changes else [] }}
      found: ${{ facts.path.found }}
      free: ${{ facts.path.room.etcd }}
      log: ${{ facts.path.room.etcd }}
      own: ${{ facts.path.room.own }}
      programs: ${{ facts.path.room.programs }}
      hint: "remove the files of earlier runs: etcdops clean"
steps:
  # Say so if all members already run the version.
  - id: so_already
    when: not facts.path.changes and not facts.path.cancels
    do: {note: {text: "all members run etcd ${{ facts.path.to }}; nothing to do"}}
  - id: backup
    phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
    when: take_backup and facts.path.changes
    include: backup
    with: {copies: false, purpose: "before-${{ 'downgrade' if down else 'upgrade' }}"}
  # A downgrade that was stopped is still under way in etcd.
  - id: stay
    phase:
      title: Cancel the unfinished downgrade
      running: Canceling the unfinished downgrade
      done: Canceled the unfinished downgrade
    when: facts.path.cancels
    do: {cluster.cancel_downgrade: {}}
  # Keep configuration management from reverting binaries and settings meanwhile.
  - id: work
    when: facts.path.changes
    hosts: ${{ cluster.hosts }}
    hold: {config.freeze: {at_most: 8h}}
    steps:
      - id: send
        phase:
          title: Copy the binaries to the hosts
          running: Copying the binaries to the hosts
          done: Copied the binaries to the hosts
        for_each: facts.path.versions if facts.path.sent else []
        as: version
        steps:
          # Copy to one host at a time, so that a full disk affects only one member.
          - id: onto
            for_each: cluster.hosts | sort(attribute='leads, name') | selectattr('name', 'in', stage.hosts)
            hosts: ${{ item }}
            steps:
              # Copy the binaries without installing them.
              - {id: programs, do: {etcd.send_programs: {version: "${{ version }}", from: "${{ from }}"}}, timeout: 1h}
      - id: to
        phase:
          title: Install etcd ${{ version }} and restart the members one at a time
          running: Installing etcd ${{ version }}, one member at a time
          done: Installed etcd ${{ version }} on all members
        for_each: facts.path.versions
        as: version
        steps:
          - id: diff
            when: stage.changed | length > 0
            title: "Settings for etcd ${{ version }}\n${{ stage.diff }}"
            do: {note: {text: "Each host changes its settings together with its binaries, and restores both if etcd does not start."}}
          # Point to the diff, which the short plan does not show.
          - {id: announce_diff, do: {plan.warn: {text: "${{ stage.warning }}"}}}
          - id: v2_api
            when: stage.v2_hosts | length > 0
            title: Set enable-v2 before the first member is upgraded (a rollback keeps this change)
            hosts: ${{ stage.v2_hosts }}
            do: {etcd.configure: {settings: "${{ stage.settings }}"}}
          - id: settings
            when: stage.outdated | length > 0
            title: Update the settings of members that already run etcd ${{ version }}
            hosts: ${{ stage.outdated }}
            do: {etcd.configure: {for_version: "${{ version }}"}}
          # Write a raft snapshot on each member whose WAL the new version cannot read.
          - id: log
            for_each: cluster.hosts | sort(attribute='leads, name') | selectattr('name', 'in', stage.snapshot_on)
            hosts: ${{ item }}
            steps:
              # Move leadership away, so that clients see no election.
              - {id: hand_over, do: {leader.move: {away_from: "${{ host }}"}}}
              # Write the snapshot, so that the new version skips the old entries.
              - {id: raft_snapshot, do: {etcd.raft_snapshot: {}}, within: 10m}
              # Wait until the member is healthy and has caught up.
              - id: well
                do: {wait: {}}
                expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
                within: 15m
          # Verify that the v2 store is empty. A v2 client may have written since the plan.
          - id: v2_store
            when: stage.checks_v2_store
            do: {v2.check: {}}
          # Verify the member list in the database, which etcd 3.6 reads instead of the v2 store.
          - id: store
            when: stage.checks_v2_store
            do: {wait: {}}
            expect: [{member_store: {on: "${{ cluster.hosts }}"}}]
            within: 1m
          # For a downgrade, lower the cluster version first.
          - id: announce
            when: stage.announced
            do: {cluster.downgrade: {to: "${{ stage.series }}"}}
            expect: [{cluster_version: {is: "${{ stage.series }}", on: "${{ cluster.hosts }}"}}]
            within: 5m
          # Earlier restarts have moved leadership. Give it to the last host, so that it moves only once more.
          - id: lead
            when: cluster.voters | length > 1
            do:
              leader.move:
                away_from: ${{ cluster.hosts | selectattr('voter') | sort(attribute='leads, name') | first }}
                to: ${{ cluster.hosts | selectattr('voter') | sort(attribute='leads, name') | last }}
          # Install the version on one host at a time, the leader last.
          - id: each
            for_each: cluster.hosts | sort(attribute='leads, name') | selectattr('name', 'in', stage.hosts)
            hosts: ${{ item }}
            steps:
              # Move leadership away, so that clients see no election.
              - {id: away, do: {leader.move: {away_from: "${{ host }}"}}}
              # Replace binaries and settings, and restart etcd. Roll back if it does not start.
              - {id: upgrade, do: {etcd.upgrade: {version: "${{ version }}", from: "${{ from }}"}}, timeout: 30m}
              # Wait until the member is healthy and has caught up with the new version.
              - id: back
                do: {wait: {}}
                expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true, version: "${{ version }}"}}]
                within: 15m
              # Wait until its peers can reach it.
              - {id: reached, include: parts/await-peers, with: {host: "${{ host }}"}}
          # Wait until all members agree on this version. Only then may the next minor version follow.
          - id: agreed
            do: {wait: {}}
            expect: [{cluster_version: {is: "${{ stage.series }}", on: "${{ cluster.hosts }}"}}]
            within: 5m
