title: Start ${{ survivor.name }} as a single-member cluster
description: |
  Starts the survivor once with force-new-cluster, restarts it without that setting, and verifies that it serves.
  All members must be stopped and fenced.
parameters:
  survivor: {type: host, help: The host to rebuild from.}
  rebuild: {type: object, help: The output of `recovery.from_survivor`.}
  defragment: {type: bool, help: Compact and defragment the database.}
facts:
  data: {hosts: "${{ survivor }}", do: {etcd.survey: {}}}
  dead: {do: {recovery.dead: {}}}
  joiner: {hosts: "${{ rebuild.joiners[:1] }}", unreachable: skip, do: {service.inspect: {}}}
steps:
  # Warn of data that no majority can verify.
  - id: suspect
    when: "'CORRUPT' in facts.data.alarms"
    do: {plan.warn: {text: "The data on ${{ survivor.name }} is suspect. It has a CORRUPT alarm, and no majority is left to verify it."}}
  # Raise the revision in the database, so that watch clients resync.
  - id: raise
    hosts: ${{ survivor }}
    when: rebuild.raise_to > 0 and not rebuild.has_unapplied
    do: {etcd.raise_revision: {data_dir: "${{ facts.data.data_dir }}", to: "${{ rebuild.raise_to }}"}}
  # Set force-new-cluster for one start.
  - id: forced
    hosts: ${{ survivor }}
    hold: {service.override: {name: force-new-cluster, settings: "${{ rebuild.forced_settings }}"}}
    steps:
      # Revoke stale locks and leader keys. This already removes the other members, so it needs the same guard as the start.
      - id: revoke
        when: rebuild.revoke is not none
        guard: &newest
          - newest:
              is: ${{ survivor }}
              dead: ${{ run.dead }}
              members: ${{ facts.dead.members }}
              empty: ${{ rebuild.empty }}
              seen: ${{ rebuild.latest }}
              named: ${{ rebuild.is_named }}
              discarded: ${{ rebuild.discarded }}
              forced: true
        do: {etcd.revoke_leases: {revoke: "${{ rebuild.revoke }}", alone: true}}
      # Start etcd, which removes all other members.
      - id: start
        guard: *newest
        do:
          etcd.force_new_cluster:
            member: ${{ facts.data.member_id }}
            cluster: ${{ facts.data.cluster_id }}
            name: ${{ facts.data.name }}
            peer_url: ${{ facts.data.peer_url }}
            client_url: ${{ host.client_url }}
            discards: ${{ facts.data.uncommitted }}
            past: ${{ facts.data.commit }}
            settings: ${{ rebuild.forced_settings }}
            version: ${{ facts.data.version }}
        expect: [{cluster: {quorum: true}}, {members: {count: 1, voters: 1}}]
        within: 5m
  # Restart etcd with its normal settings.
  - {id: unforced, include: parts/restart-unforced, with: {host: "${{ survivor }}"}}
  # If the WAL had unapplied requests, raise the revision only now.
  - id: raised
    when: rebuild.raise_to > 0 and rebuild.has_unapplied
    include: parts/restart-raised
    with: {host: "${{ survivor }}", data_dir: "${{ facts.data.data_dir }}", to: "${{ rebuild.raise_to }}"}

  # The election takes a second or two. Use that time to prepare the first host that joins.
  - id: first
    when: rebuild.joiners | length > 0
    hosts: ${{ rebuild.joiners[:1] }}
    steps:
      # Move an empty data directory aside. A directory with data stays in place until the survivor is verified.
      - {id: aside, when: host.name in rebuild.empty, do: {file.move_aside: {path: "${{ facts.joiner.data_dir }}"}}}
      # Write its settings.
      - id: ready
        do: {etcd.configure: {initial_cluster: "${{ (cluster.named_peers + [host.as_member]) | sort | join(',') }}", state: existing}}

  # Wait until the survivor is healthy.
  - {id: back, do: {wait: {}}, expect: [{cluster: {healthy: true}}], within: 5m}
  # Shrink a database that has reached its quota.
  - {id: reclaim, when: defragment, include: parts/reclaim-space}
  # Disarm a NOSPACE alarm, which blocks writes.
  - {id: disarm, when: "'NOSPACE' in facts.data.alarms", do: {etcd.alarm_disarm: {alarm: nospace}}}
  # Disarm a CORRUPT alarm, because the other members are gone.
  - {id: disarm_corrupt, when: "'CORRUPT' in facts.data.alarms", do: {etcd.alarm_disarm: {alarm: corrupt}}}
  # Replace a peer URL on localhost, which no other member could reach.
  - id: peer_url
    hosts: ${{ survivor }}
    when: "'//localhost' in facts.data.peer_url and host.peer_url is not none"
    do: {member.update: {member: "${{ facts.data.member_id }}", peer_url: "${{ host.peer_url }}"}}
    expect: [{cluster: {healthy: true}}]
    within: 1m
  # Verify a read and a write.
  - {id: prove, hosts: "${{ survivor }}", do: {etcd.prove: {}}, within: 1m}
