title: Join ${{ host.name }} to ${{ cluster.name }}
description: |
  The steps that `add-member` and `replace-member` share. All checks run before the first change. On
  etcd 3.4 and newer the member joins as a learner and is promoted when it has caught up. An
  existing data directory is renamed, or moved off the host. The member gets the cluster's quota,
  compaction and request limits, and its TLS settings with new certificates if it has none.
parameters:
  host: {type: host, help: The host for the new member.}
  recovering: {type: bool, default: false, help: Earlier steps of the same plan restore the quorum.}
  dialled:
    type: bool
    default: false
    help: "Expect other connections to the peer port, from members or from the checks of other joins."
  several: {type: bool, default: false, help: "Other new members are not running yet, so a refused connection counts as reachable."}
  size: {type: number, default: cluster.db_size, help: "The database size in bytes, for when no member responds."}
  compacted: {type: bool, default: false, help: Earlier steps bring the database below its quota.}
  like: {type: host, default: none, help: "The host whose settings to copy, for when no member responds."}
  voters: {type: text, many: true, default: "${{ [like.name] if like else [] }}", help: "The hosts of the voters, for when no member responds."}
  old_data_to: {type: text, default: "''", help: "Where a host's old data goes before it joins: backups or HOST:PATH (default: it stays)."}
  command: {type: text, default: none, help: "The command of this plan, if it has the flag --old-data-to."}
let:
  keeper: ${{ old_data_to | split(':') | first if ':' in old_data_to else none }}
  keeper_dir: ${{ old_data_to | replace(keeper ~ ':/', '/') if keeper else none }}
  is_leaving: ${{ old_data_to != '' and keeper != host.name and not facts.etcd.data_dir_empty }}
  leaving: ${{ [host.name] if is_leaving else [] }}
  is_sent: ${{ is_leaving and keeper is not none }}
  destination: ${{ old_data_to if keeper else 'the backup store' }}
  voter_hosts: ${{ voters if recovering else cluster.voters | map(attribute='host') | select | list }}
  # The name in the host's own settings, unless another member has it, or it is what etcd takes if none is set.
  taken: ${{ cluster.members | rejectattr('host', 'eq', host.name) | names + ['default'] }}
  called: ${{ host.name if facts.etcd.name in taken else facts.etcd.name }}
  # The kubelet kills a pod that is not ready in time, and a learner is never ready. The transfer rate allows for a slow network.
  hurried: ${{ facts.etcd.ready_within is not none and size / 4194304 > facts.etcd.ready_within }}
  learners: ${{ facts.members.all | map(attribute='max_learners') | min if facts.members.all else 1 }}
  outsiders: ${{ [] if recovering else cluster.voters | map(attribute='id') | select('in', facts.data.outsiders) | list }}
  # Somebody else may have listed the member as a voter.
  needs_promotion: ${{ cluster.has_learners and not (host.is_member and not host.member.learner) }}
  role: ${{ 'learner' if needs_promotion else 'voter' }}
  unprepared: ${{ facts.tls.needed or facts.unused.running }}
  peer_hosts: ${{ cluster.members | selectattr('up') | selectattr('host') | map(attribute='host') | list }}
  peer_urls: ${{ cluster.members | selectattr('up') | selectattr('host') | map(attribute='peer_urls') | list }}
  # Members dial a listed host, whether it has started or not; those of an earlier cluster still dial a host that has its data.
  is_dialled: ${{ dialled or host.is_member or not (facts.etcd.data_dir_empty or facts.unused.running) }}
facts:
  data: {do: {members.compare: {}}}
  etcd: {hosts: "${{ host }}", do: {service.inspect: {}}}
  settings: {hosts: "${{ host }}", do: {settings.inherit: {like: "${{ like }}", size: "${{ size }}"}}}
  tls: {hosts: "${{ host }}", do: {tls.inherit: {like: "${{ like }}"}}}
  unused: {hosts: "${{ host }}", do: {service.unused: {}}}
  # Asked only where another learner may be in the way.
  members:
    hosts: "${{ cluster.members | selectattr('up') | selectattr('host') | map(attribute='host') | list if cluster.learners else [] }}"
    unreachable: skip
    do: {service.inspect: {}}
requires:
  - cluster: {quorum: "${{ not recovering }}"}
  - members:
      no_name: ${{ called }}
      no_peer_url: ${{ none if host.is_member else host.peer_url }}
      no_learner: ${{ not host.is_member and learners == 1 }}
  - service: {on: "${{ host }}", exists: true, running: "${{ none if facts.unused.running else false }}"}
  - service: {on: "${{ host }}", may_begin: true}
  - listens: {on: "${{ host }}", at: "${{ host.peer_url }}", clients_at: "${{ host.client_url }}"}
  - version: {of: "${{ host }}", may_join: true, voters: "${{ voter_hosts }}", recovering: "${{ recovering }}"}
  - configurable: {of: ["${{ host }}"], at: "${{ host.peer_url }}", beside: "${{ cluster.named_peers }}"}
  - quota: {of: ["${{ host }}"], above: "${{ 0 if compacted else size }}", planned: "${{ facts.settings.quota }}"}
  - clock: {of: ["${{ host }}"], within: 60s}
  # Space for the database, for as much again in replayed WAL entries, and for two preallocated WAL files of 64 MB.
  - disk:
      of: ["${{ host }}"]
      found: ${{ facts.etcd.all }}
      free: ${{ size * 2 }}
      log: 134217728
      senders: ${{ voters if recovering else peer_hosts }}
      leaving: ${{ leaving }}
      kept_on: ${{ keeper }}
      kept_in: ${{ keeper_dir }}
      kept_in_backups: ${{ old_data_to == 'backups' }}
      command: ${{ command }}
  - old_data: {of: "${{ leaving if keeper else [] }}", found: "${{ facts.etcd.all }}", on: "${{ keeper or '' }}", folder: "${{ keeper_dir }}"}
  - peers:
      between: ${{ peer_hosts }}
      urls: ${{ peer_urls }}
      strangers: ${{ cluster.members | selectattr('up') | rejectattr('host') | map(attribute='peer_urls') | list }}
      and: ${{ host }}
      at: ${{ host.peer_url }}
      tls: ${{ host.peer_url is startingwith('https:') }}
      silent: ${{ recovering or several }}
      dialled: ${{ is_dialled }}
      unprepared: ${{ unprepared }}
steps:
  - {id: inherited, do: {plan.diff: {lines: "${{ facts.settings.diff }}"}}}
  - {id: not_inherited, do: {plan.warn: {text: "${{ facts.settings.warnings }}"}}}
  - id: old_data
    when: not recovering and not facts.etcd.data_dir_empty and not facts.unused.running and not is_leaving
    do: {plan.warn: {text: "The old data directory on ${{ host.name }} is renamed, not deleted."}}
  - id: leaving
    when: is_leaving
    do: {plan.warn: {text: "The old data of ${{ host.name }} is copied to ${{ destination }} and then deleted from its host."}}
  - id: unused
    when: facts.unused.running
    do: {plan.warn: {text: "etcd on ${{ host.name }} is running but has no client data. It is stopped, and its data directory is renamed."}}
  # The new member receives the leader's data.
  - id: source
    phase: &add
      title: Add ${{ host.name }} as a ${{ role }} and wait until it catches up
      running: Adding ${{ host.name }} as a ${{ role }}
      done: Added ${{ host.name }} as a ${{ role }}
    for_each: outsiders
    steps:
      - {id: new_leader, do: {leader.move: {away_from: "${{ item }}"}}}
  - id: joined
    hosts: ${{ host }}
    hold: {config.freeze: {at_most: 4h}}
    steps:
      - {id: tls, include: parts/set-up-tls, with: {host: "${{ host }}", like: "${{ like }}"}}
      - {id: stop_unused, phase: *add, when: facts.unused.running or is_sent, do: {service.stop: {fence: true}}, within: 2m}
      - id: reachable
        phase: *add
        title: Verify that ${{ host.name }} and the members reach each other's peer ports
        when: unprepared
        if_stuck: "if the peer ports work in spite of this, abandon the run and repeat the command with --accept peers"
        do: {wait: {}}
        expect:
          - peers:
              between: ${{ peer_hosts }}
              urls: ${{ peer_urls }}
              and: ${{ host }}
              at: ${{ host.peer_url }}
              tls: ${{ host.peer_url is startingwith('https:') }}
              silent: ${{ recovering or several }}
              dialled: ${{ is_dialled }}
        within: 1m
      - id: sent
        when: is_sent
        steps:
          - id: send
            do:
              etcd.send_data:
                data_dir: ${{ facts.etcd.data_dir }}
                wal_dir: ${{ facts.etcd.wal_dir }}
                to: ${{ keeper }}
                folder: ${{ keeper_dir }}
            timeout: 12h
          - id: delete
            do:
              etcd.delete_data:
                data_dir: ${{ facts.etcd.data_dir }}
                wal_dir: ${{ facts.etcd.wal_dir }}
                kept_on: ${{ keeper }}
                kept: ${{ steps.send.path }}
                sha256: ${{ steps.send.sha256 }}
                size: ${{ steps.send.size }}
            timeout: 4h
      - id: aside
        phase: *add
        title: Make sure that ${{ host.name }} joins without old data
        # A recovery includes hosts without data, because a boot before the fence may bootstrap a cluster there.
        when: recovering or not facts.etcd.data_dir_empty
        do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}
      - id: wal_aside
        phase: *add
        # Also when the data directory is gone: an old log would bring the old member back.
        when: facts.etcd.wal_dir is not none
        do: {file.move_aside: {path: "${{ facts.etcd.wal_dir }}"}}
      - id: saved
        when: is_leaving and not is_sent
        do: {etcd.move_old_data: {data_dir: "${{ facts.etcd.data_dir }}", wal_dir: "${{ facts.etcd.wal_dir }}"}}
        timeout: 12h
      - id: add
        phase: *add
        # A listed member adds no vote.
        guard: [{quorum: {survives: add, learner: "${{ cluster.has_learners or host.is_member }}"}}]
        do:
          member.add:
            name: "${{ called }}"
            peer_url: "${{ host.peer_url }}"
            learner: "${{ cluster.has_learners }}"
            most_learners: "${{ learners }}"
        within: 1m
      - id: write
        do:
          etcd.configure:
            name: "${{ called }}"
            initial_cluster: "${{ steps.add.initial_cluster }}"
            state: existing
            settings: ${{ facts.settings.set }}
            unset: ${{ facts.settings.unset }}
            ready_within: "${{ 3600 if hurried else none }}"
      - id: start
        guard: [{majority: {}}]
        do: {service.start: {enable: true, unfence: true}}
        expect: [{member: {is: "${{ steps.add.id }}", started: true}}]
        within: 2m
      - id: sync
        title: Wait until ${{ host.name }} is healthy and has caught up with the leader
        do: {wait: {}}
        expect: [{member: {is: "${{ steps.add.id }}", on: "${{ host }}", healthy: true, caught_up: true}}]
        within: 1h
      - id: promote
        phase:
          title: Promote ${{ host.name }} to voter
          running: Promoting ${{ host.name }}
          done: Promoted ${{ host.name }}
        title: Promote ${{ host.name }} to voter
        when: needs_promotion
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
        when: facts.data.alarm
        do: {wait: {}}
        expect: [{majority: {includes: "${{ steps.add.id }}"}}]
        within: 2m
      - id: usual
        title: Restore the original startup probe of the pod
        when: hurried
        steps:
          - {id: limit, do: {etcd.configure: {ready_within: "${{ facts.etcd.ready_within }}"}}}
          - {id: hand_over, do: {leader.move: {away_from: "${{ host }}"}}}
          - {id: restart, do: {service.restart: {}}, expect: [{service: {running: true}}], within: 2m}
          - id: back
            do: {wait: {}}
            expect: [{member: {is: "${{ steps.add.id }}", on: "${{ host }}", healthy: true, caught_up: true}}]
            within: 15m
  - id: result
    do: {plan.result: {text: "Added ${{ host.name }}"}}
