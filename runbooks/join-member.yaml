title: Join ${{ host.name }} to ${{ cluster.name }}
description: |
  What `add-member` and `replace-member` share. Everything that can hinder the new member is found out before anything changes. It joins as a
  learner where etcd knows learners, and is promoted when it has caught up. What is in its data directory is renamed, never deleted.
parameters:
  host: {type: host, help: The host that becomes a member.}
  recovering: {type: bool, default: false, help: There is no quorum when this is planned; there is one when it is carried out.}
  dialled:
    type: bool
    default: false
    help: "Others dial the host's peer port as well: members, since a dead one had it, or the checks of other joins of one plan."
  several: {type: bool, default: false, help: "Other members of the same plan do not run yet: a refusal proves that packets reach them."}
  size: {type: number, default: cluster.db_size, help: "Size in bytes of the database that it receives, if no member answers."}
let:
  # A database to receive and one to keep, and some air; two log files of 64 MB.
  room: ${{ size * 2 + 134217728 }}
  # The name in the host's own settings, unless another member has it, or it is what etcd takes if none is set.
  taken: ${{ cluster.members | rejectattr('host', 'eq', host.name) | map(attribute='name') | list + ['default'] }}
  called: ${{ host.name if facts.etcd.name in taken else facts.etcd.name }}
  # Kubelet ends a pod that is not ready in time, and a learner is not before it is a voter. So many bytes a second arrive on a slow network too.
  hurried: ${{ facts.etcd.ready_within is not none and size / 4194304 > facts.etcd.ready_within }}
  learners: ${{ facts.members.all | map(attribute='max_learners') | min if facts.members.all else 1 }}
  outsiders: ${{ [] if recovering else cluster.voters | map(attribute='id') | select('in', facts.data.outsiders) | list }}
facts:
  data: {do: {members.compare: {}}}
  etcd: {hosts: "${{ host }}", do: {service.inspect: {}}}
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
  - service: {on: "${{ host }}", exists: true, running: false}
  - service: {on: "${{ host }}", may_begin: true}
  - listens: {on: "${{ host }}", at: "${{ host.peer_url }}", clients_at: "${{ host.client_url }}"}
  - version: {of: "${{ host }}", may_join: "${{ not recovering }}"}
  - configurable: {of: ["${{ host }}"], at: "${{ host.peer_url }}", beside: "${{ cluster.named_peers }}"}
  - clock: {of: ["${{ host }}"], within: 60s}
  - disk: {of: ["${{ host }}"], found: "${{ facts.etcd.all }}", free: "${{ room }}", log: 134217728}
  - peers:
      between: ${{ cluster.members | selectattr('up') | selectattr('host') | map(attribute='host') | list }}
      urls: ${{ cluster.members | selectattr('up') | selectattr('host') | map(attribute='peer_urls') | list }}
      strangers: ${{ cluster.members | selectattr('up') | rejectattr('host') | map(attribute='peer_urls') | list }}
      and: ${{ host }}
      at: ${{ host.peer_url }}
      tls: ${{ host.peer_url is startingwith('https:') }}
      silent: ${{ recovering or several }}
      # Members dial a listed host, whether it has started or not; those of an earlier cluster still dial a host that has its data.
      dialled: ${{ dialled or host.is_member or not facts.etcd.data_dir_empty }}
steps:
  # The new member receives the leader's data.
  - id: source
    for_each: outsiders
    steps:
      - {id: new_leader, do: {leader.move: {away_from: "${{ item }}"}}}
  - id: joined
    hosts: ${{ host }}
    hold: {config.freeze: {at_most: 4h}}
    steps:
      - id: aside
        # In a recovery also hosts without data: a boot before the fence is in place may found a cluster there.
        when: recovering or not facts.etcd.data_dir_empty
        do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}
      - id: wal_aside
        # Also when the data directory is gone: an old log would bring the old member back.
        when: facts.etcd.wal_dir is not none
        do: {file.move_aside: {path: "${{ facts.etcd.wal_dir }}"}}
      - id: add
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
        title: Promote ${{ host.name }} to voter
        when: cluster.has_learners
        do: {member.promote: {id: "${{ steps.add.id }}"}}
        expect: [{member: {is: "${{ steps.add.id }}", voter: true}}]
        within: 2m
      - id: verify
        title: Wait until all members agree, ${{ host.name }} among them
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
        title: Let kubelet wait for etcd only as long as before
        when: hurried
        steps:
          - {id: limit, do: {etcd.configure: {ready_within: "${{ facts.etcd.ready_within }}"}}}
          - {id: hand_over, do: {leader.move: {away_from: "${{ host }}"}}}
          - {id: restart, do: {service.restart: {}}, expect: [{service: {running: true}}], within: 2m}
          - id: back
            do: {wait: {}}
            expect: [{member: {is: "${{ steps.add.id }}", on: "${{ host }}", healthy: true, caught_up: true}}]
            within: 15m
