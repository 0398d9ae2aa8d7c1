title: Start ${{ survivor.name }} as a single-member cluster
description: |
  Starts the survivor once with force-new-cluster, restarts it without that setting, and verifies that it serves.
  All members must be stopped and fenced.
parameters:
  survivor: {type: host, help: The host to rebuild from.}
  rebuild: {type: object, help: The output of `recovery.from_survivor`.}
  named: {type: bool, help: The operator chose the survivor.}
  defragment: {type: bool, help: Compact and defragment the database.}
steps:
  - id: suspect
    when: "'CORRUPT' in facts.data.alarms"
    do: {plan.warn: {text: "The data on ${{ survivor.name }} is suspect. It has a CORRUPT alarm, and no majority is left to verify it."}}
  - id: raise
    hosts: ${{ survivor }}
    when: rebuild.raise_to > 0 and not rebuild.has_unapplied
    do: {etcd.raise_revision: {data_dir: "${{ facts.data.data_dir }}", to: "${{ rebuild.raise_to }}"}}
  - id: forced
    hosts: ${{ survivor }}
    hold: {service.override: {name: force-new-cluster, settings: "${{ settings }}"}}
    steps:
      # The revocation already removes the other members, so it needs the same guard as the start.
      - id: revoke
        when: rebuild.revoke is not none
        guard:
          - newest:
              is: ${{ survivor }}
              among: ${{ inventory.hosts }}
              dead: ${{ run.dead }}
              members: ${{ facts.dead.members }}
              empty: ${{ rebuild.empty }}
              seen: ${{ rebuild.latest }}
              named: ${{ named }}
              discarded: ${{ rebuild.discarded }}
              forced: true
        do: {etcd.revoke_leases: {revoke: "${{ rebuild.revoke }}", alone: true}}
      - id: start
        guard:
          - newest:
              is: ${{ survivor }}
              among: ${{ inventory.hosts }}
              dead: ${{ run.dead }}
              members: ${{ facts.dead.members }}
              empty: ${{ rebuild.empty }}
              seen: ${{ rebuild.latest }}
              named: ${{ named }}
              discarded: ${{ rebuild.discarded }}
              forced: true
        do:
          etcd.force_new_cluster:
            member: ${{ facts.data.member_id }}
            cluster: ${{ facts.data.cluster_id }}
            name: ${{ facts.data.name }}
            peer_url: ${{ facts.data.peer_url }}
            client_url: ${{ host.client_url }}
            discards: ${{ facts.data.uncommitted }}
            past: ${{ facts.data.commit }}
            settings: ${{ settings }}
            version: ${{ facts.data.version }}
        expect: [{cluster: {quorum: true}}, {members: {count: 1, voters: 1}}]
        within: 5m
  - {id: unforced, include: parts/restart-unforced, with: {host: "${{ survivor }}"}}
  - id: raised
    when: rebuild.raise_to > 0 and rebuild.has_unapplied
    include: parts/restart-raised
    with: {host: "${{ survivor }}", data_dir: "${{ facts.data.data_dir }}", to: "${{ rebuild.raise_to }}"}

  # The election takes a second or two. Use that time to prepare the first host that joins.
  - id: first
    when: rebuild.joiners | length > 0
    hosts: ${{ rebuild.joiners[:1] }}
    steps:
      # A directory with data stays in place until the survivor is verified.
      - {id: aside, when: host.name in rebuild.empty, do: {file.move_aside: {path: "${{ facts.joiner.data_dir }}"}}}
      - {id: ready, do: {etcd.configure: {initial_cluster: "${{ initial_cluster }}", state: existing}}}

  # Make the cluster writable, and verify it.
  - {id: back, do: {wait: {}}, expect: [{cluster: {healthy: true}}], within: 5m}
  - {id: reclaim, when: defragment, include: parts/reclaim-space}
  - {id: disarm, when: "'NOSPACE' in facts.data.alarms", do: {etcd.alarm_disarm: {alarm: nospace}}}
  - {id: disarm_corrupt, when: "'CORRUPT' in facts.data.alarms", do: {etcd.alarm_disarm: {alarm: corrupt}}}
  - id: peer_url
    hosts: ${{ survivor }}
    when: "'//localhost' in facts.data.peer_url and host.peer_url is not none"
    do: {member.update: {member: "${{ facts.data.member_id }}", peer_url: "${{ host.peer_url }}"}}
    expect: [{cluster: {healthy: true}}]
    within: 1m
  - {id: prove, hosts: "${{ survivor }}", do: {etcd.prove: {}}, within: 1m}
facts:
  data: {hosts: "${{ survivor }}", do: {etcd.survey: {}}}
  dead: {do: {recovery.dead: {copies_on: "${{ inventory.alive }}", known: "${{ cluster.known }}"}}}
  joiner: {hosts: "${{ rebuild.joiners[:1] }}", unreachable: skip, do: {service.inspect: {}}}
let:
  # With these timeouts, a single member elects itself in a tenth of a second instead of one or two.
  fast_election: "${{ {'force-new-cluster': 'true', 'heartbeat-interval': '10', 'election-timeout': '100'} }}"
  # etcd writes the commit index to the WAL only with the next entry, so the WAL of a killed member may be behind its database. A forced
  # start truncates the WAL there, and a member that joins by replaying it silently lacks the rest (seen up to 3.5.16). A raised revision
  # is not in the WAL either. After a raft snapshot, joining members receive the database instead, which costs each 7 s (3.5.35).
  with_snapshot: "${{ {'force-new-cluster': 'true', 'heartbeat-interval': '10', 'election-timeout': '100', 'snapshot-count': '1'} }}"
  settings: ${{ with_snapshot if rebuild.log_may_be_short or rebuild.raise_to > 0 else fast_election }}
  initial_cluster: ${{ (cluster.named_peers + [host.as_member]) | sort | join(',') }}
