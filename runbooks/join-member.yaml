title: Join ${{ host.name }} to ${{ cluster.name }}
description: |
  The steps that `add-member` and `replace-member` share. All checks run before the first change. On
  etcd 3.4 and newer the member joins as a learner and is promoted when it has caught up. An
  existing data directory is renamed, or moved off the host. The member gets the cluster's quota,
  compaction and request limits, and its TLS settings with new certificates if it has none.
parameters:
  host: {type: host, help: The host for the new member.}
  among: {type: host, many: true, default: "${{ [] }}", help: "All hosts that join in this plan, if there may be several."}
  former_host: {type: text, default: none, help: The host of the member that the new one replaces.}
  recovery: {type: object, default: none, help: "What is known of the cluster, if earlier steps of this plan restore its quorum."}
  size: {type: number, default: recovery.size if recovery else cluster.db_size, help: The size of the database in bytes.}
  compacted: {type: bool, default: false, help: Earlier steps bring the database below its quota.}
  old_data_to: {type: text, default: "''", help: "Where a host's old data goes before it joins: backups or HOST:PATH (default: it stays)."}
  command: {type: text, default: none, help: "The command of this plan, if it has the flag --old-data-to."}
let:
  # While no member responds, the recovery names a host whose settings to copy.
  like: ${{ recovery.like if recovery else none }}
  backup: ${{ recovery.backup | default(none) if recovery else none }}
  settings_backup: ${{ recovery.settings_backup | default(none) if recovery else none }}
facts:
  etcd: {hosts: "${{ host }}", do: {service.inspect: {}}}
  # See: etcdops runbooks reference member.joining
  joining:
    hosts: ${{ host }}
    do:
      member.joining:
        names_in_use: ${{ cluster.members | rejectattr('host', 'eq', host.name) | names }}
        size: ${{ size }}
        among: ${{ among }}
        former_host: ${{ former_host }}
        recovery: ${{ recovery }}
        old_data_to: ${{ old_data_to }}
  settings: {hosts: "${{ host }}", do: {settings.inherit: {like: "${{ like }}", backup: "${{ settings_backup }}", size: "${{ size }}"}}}
  tls: {hosts: "${{ host }}", do: {tls.inherit: {like: "${{ like }}", backup: "${{ backup }}"}}}
# Shows the settings that the new member takes from the cluster.
briefing: facts.settings
requires:
  - parts/check-joining-host: {host: "${{ host }}", joining: "${{ facts.joining }}", compacted: "${{ compacted }}", command: "${{ command }}"}
steps:
  # Say what happens to the host's old data.
  - id: old_data
    do: {plan.warn: {text: "${{ facts.joining.old_data_warnings }}"}}

  # Move leadership away from diverged members, because the new member receives the leader's data.
  - id: source
    phase: &add
      title: Add ${{ host.name }} as a ${{ facts.joining.role }} and wait until it catches up
      running: Adding ${{ host.name }} as a ${{ facts.joining.role }}
      done: Added ${{ host.name }} as a ${{ facts.joining.role }}
    for_each: facts.joining.diverged
    steps:
      # Transfer leadership to another voter.
      - {id: new_leader, do: {leader.move: {away_from: "${{ item }}"}}}

  # Prepare the host and add its member, while configuration management is paused there.
  - id: joined
    hosts: ${{ host }}
    hold: {config.freeze: {at_most: 4h}}
    steps:
      # Give a host without TLS settings those of the cluster, and certificates.
      - id: tls
        include: parts/set-up-tls
        with: {host: "${{ host }}", like: "${{ like }}", backup: "${{ backup }}"}

      # Stop and fence an etcd that a package has started, or whose data is sent away.
      - id: stop_unused
        phase: *add
        when: facts.joining.stops_etcd
        do: {service.stop: {fence: true}}
        within: 2m

      # The peer port could not be tested before these steps.
      - id: reachable
        phase: *add
        title: Verify that ${{ host.name }} and the members reach each other's peer ports
        when: facts.tls.needed or facts.joining.runs_unused_etcd
        if_stuck: "if the peer ports work in spite of this, abandon the run and repeat the command with --accept peers"
        do: {wait: {}}
        expect:
          - peers:
              between: ${{ facts.joining.peer_hosts }}
              urls: ${{ facts.joining.peer_urls }}
              and: ${{ host }}
              at: ${{ host.peer_url }}
              tls: ${{ host.peer_url is startingwith('https:') }}
              silent: ${{ facts.joining.peers_may_be_down }}
              dialled: ${{ facts.joining.is_dialled }}
        within: 1m

      # Move the old data to another host.
      - id: sent
        when: facts.joining.sends_data
        include: parts/vacate-to-host
        with: {hosts: ["${{ host }}"], kept_on: "${{ facts.joining.kept_on }}", kept_in: "${{ facts.joining.kept_in }}"}

      - id: aside
        phase: *add
        title: Make sure that ${{ host.name }} joins without old data
        when: facts.joining.renames_data_dir
        do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}

      # Rename a separate WAL directory even if the data directory is gone. An old WAL would bring the old member back.
      - id: wal_aside
        phase: *add
        when: facts.etcd.wal_dir is not none
        do: {file.move_aside: {path: "${{ facts.etcd.wal_dir }}"}}

      # Move the renamed data to the backup store.
      - id: saved
        when: facts.joining.stores_data
        do: {etcd.move_old_data: {data_dir: "${{ facts.etcd.data_dir }}", wal_dir: "${{ facts.etcd.wal_dir }}"}}
        timeout: 12h

      # Add the member to the member list. A member that is already listed adds no vote.
      - id: add
        phase: *add
        guard: [{quorum: {survives: add, learner: "${{ cluster.has_learners or host.is_member }}"}}]
        do:
          member.add:
            name: ${{ facts.joining.name }}
            peer_url: ${{ host.peer_url }}
            learner: ${{ cluster.has_learners }}
            most_learners: ${{ facts.joining.max_learners }}
        within: 1m

      # Write the member list and the cluster's settings to the host's configuration.
      - id: write
        do:
          etcd.configure:
            name: ${{ facts.joining.name }}
            initial_cluster: ${{ steps.add.initial_cluster }}
            state: existing
            settings: ${{ facts.settings.set }}
            unset: ${{ facts.settings.unset }}
            ready_within: ${{ facts.joining.ready_within }}

      # Start etcd, unless the leader's data is outside the majority.
      - id: start
        guard: [{majority: {}}]
        do: {service.start: {enable: true, unfence: true}}
        expect: [{member: {is: "${{ steps.add.id }}", started: true}}]
        within: 2m

      - id: sync
        title: Wait until ${{ host.name }} is healthy and has caught up with the leader
        do: {wait: {}}
        expect: &caught_up [{member: {is: "${{ steps.add.id }}", on: "${{ host }}", healthy: true, caught_up: true}}]
        within: 1h

      - id: promote
        phase:
          title: Promote ${{ host.name }} to voter
          running: Promoting ${{ host.name }}
          done: Promoted ${{ host.name }}
        title: Promote ${{ host.name }} to voter
        when: facts.joining.needs_promotion
        do: {member.promote: {id: "${{ steps.add.id }}"}}
        expect: [{member: {is: "${{ steps.add.id }}", voter: true}}]
        within: 2m

      - id: verify
        title: Wait until all members list ${{ host.name }} and agree on the leader
        do: {wait: {}}
        expect: [{cluster: {quorum: true, leader: true}}, {members: {agree: true, include: ["${{ steps.add.id }}"]}}]
        within: 2m

      - id: same_data
        title: Verify that ${{ host.name }} holds the majority's data
        when: facts.joining.verifies_data
        do: {wait: {}}
        expect: [{majority: {includes: "${{ steps.add.id }}"}}]
        within: 2m

      # A static pod got more time to receive a large database. Reverting that takes a restart.
      - id: usual
        title: Restore the original startup probe of the pod
        when: facts.joining.ready_within is not none
        steps:
          # Write the original time limit back to the manifest.
          - {id: limit, do: {etcd.configure: {ready_within: "${{ facts.etcd.ready_within }}"}}}
          # Move leadership away before the restart.
          - {id: hand_over, do: {leader.move: {away_from: "${{ host }}"}}}
          # Restart the pod with that limit.
          - {id: restart, do: {service.restart: {}}, expect: [{service: {running: true}}], within: 2m}
          # Wait until the member has caught up again.
          - {id: back, do: {wait: {}}, expect: *caught_up, within: 15m}

  # The last line of a run of this runbook alone.
  - id: result
    do: {plan.result: {text: "Added ${{ host.name }}"}}
