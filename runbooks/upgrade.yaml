title: ${{ 'Downgrade' if down else 'Upgrade' }} ${{ cluster.name }} to etcd ${{ target }}
description: |
  Moves all members to another version, one minor version and one member at a time, the leader last.
  Known obstacles are checked before the first change. Settings are validated against the new binary
  and changed together with it. If the new version cannot read the WAL, a raft snapshot is written
  first. If a member does not start, its host rolls back the binaries and settings, and the run
  stops.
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
  changes: ${{ facts.path.versions | length > 0 }}
  members: ${{ cluster.hosts | names }}
  spares: ${{ inventory.hosts | names | reject('in', members) | list }}
facts:
  path:
    do:
      etcd.upgrade_path:
        to: ${{ to }}
        hosts: ${{ cluster.hosts }}
        from: ${{ from }}
        down: ${{ down }}
        old: "${{ cluster.version is not none and cluster.version < '3.6' }}"
requires:
  - cluster: {healthy: true}
  - bootstrap: {none_on: "${{ cluster.hosts }}"}
  # The new binaries, the old binaries and the data are often on one disk, and etcd exits if it is full.
  - disk:
      of: ${{ cluster.hosts if changes else [] }}
      found: ${{ facts.path.found }}
      free: ${{ facts.path.room.etcd }}
      log: ${{ facts.path.room.etcd }}
      own: ${{ facts.path.room.own }}
      programs: ${{ facts.path.room.programs }}
      hint: "remove the files of earlier runs: etcdops clean"
steps:
  - id: so_already
    when: not changes and not facts.path.cancels
    do: {note: {text: "all members run etcd ${{ facts.path.to }}; nothing to do"}}
  - {id: note, do: {plan.warn: {text: "${{ facts.path.note }}"}}}
  - id: spares
    when: changes and spares | length > 0
    do:
      plan.warn:
        text: >-
          Spare hosts keep their etcd version (${{ spares | join(', ') }}). Install etcd ${{ target }} there before you add
          them to the cluster.
  - id: backup
    phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
    when: take_backup and changes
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
  - id: work
    when: changes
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
          # One host at a time, so that a full disk affects only one member.
          - id: onto
            for_each: cluster.hosts | sort(attribute='leads, name') | selectattr('name', 'in', facts.path.steps[version].hosts)
            hosts: ${{ item }}
            steps:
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
            when: facts.path.steps[version].changed | length > 0
            title: "Settings for etcd ${{ version }}\n${{ facts.path.steps[version].diff }}"
            do: {note: {text: "Each host changes its settings together with its binaries, and restores both if etcd does not start."}}
          - id: announce_diff
            when: facts.path.steps[version].changed | length > 0
            do:
              plan.warn:
                text: >-
                  The configuration of ${{ facts.path.steps[version].changed | join(', ') }} is edited for etcd
                  ${{ version }}. The full plan shows the diff.
          - id: v2_api
            when: facts.path.steps[version].v2_hosts | length > 0
            title: Set enable-v2 before the first member is upgraded (a rollback keeps this change)
            hosts: ${{ facts.path.steps[version].v2_hosts }}
            do: {etcd.configure: {settings: "${{ facts.path.steps[version].settings }}"}}
          - id: settings
            when: facts.path.steps[version].outdated | length > 0
            title: Update the settings of members that already run etcd ${{ version }}
            hosts: ${{ facts.path.steps[version].outdated }}
            do: {etcd.configure: {for_version: "${{ version }}"}}
          - id: log
            for_each: cluster.hosts | sort(attribute='leads, name') | selectattr('name', 'in', facts.path.steps[version].snapshot_on)
            hosts: ${{ item }}
            steps:
              - {id: hand_over, do: {leader.move: {away_from: "${{ host }}"}}}
              - {id: raft_snapshot, do: {etcd.raft_snapshot: {}}, within: 10m}
              - id: well
                do: {wait: {}}
                expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
                within: 15m
          # A v2 client may have written since the plan.
          - id: v2_store
            when: facts.path.steps[version].series == '3.6' and not down
            do: {v2.check: {}}
          - id: store
            when: facts.path.steps[version].series == '3.6' and not down
            do: {wait: {}}
            expect: [{member_store: {on: "${{ cluster.hosts }}"}}]
            within: 1m
          - id: announce
            when: facts.path.steps[version].announced
            do: {cluster.downgrade: {to: "${{ facts.path.steps[version].series }}"}}
            expect: [{cluster_version: {is: "${{ facts.path.steps[version].series }}", on: "${{ cluster.hosts }}"}}]
            within: 5m
          # Earlier restarts have moved the leadership: the last host has it, so that it moves only once more.
          - id: lead
            when: cluster.voters | length > 1
            do:
              leader.move:
                away_from: ${{ cluster.hosts | selectattr('voter') | sort(attribute='leads, name') | first }}
                to: ${{ cluster.hosts | selectattr('voter') | sort(attribute='leads, name') | last }}
          - id: each
            for_each: cluster.hosts | sort(attribute='leads, name') | selectattr('name', 'in', facts.path.steps[version].hosts)
            hosts: ${{ item }}
            steps:
              - {id: away, do: {leader.move: {away_from: "${{ host }}"}}}
              - {id: upgrade, do: {etcd.upgrade: {version: "${{ version }}", from: "${{ from }}"}}, timeout: 30m}
              - id: back
                do: {wait: {}}
                expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true, version: "${{ version }}"}}]
                within: 15m
              - {id: reached, include: parts/await-peers, with: {host: "${{ host }}"}}
          # The next minor version may only follow when all members agree on this one.
          - id: agreed
            do: {wait: {}}
            expect: [{cluster_version: {is: "${{ facts.path.steps[version].series }}", on: "${{ cluster.hosts }}"}}]
            within: 5m
  - id: result
    when: changes
    do: {plan.result: {text: "${{ 'Downgraded' if down else 'Upgraded' }} ${{ cluster.name }} to etcd ${{ target }}"}}
