title: Start ${{ host.name }} alone with a raised revision, and add the other members
description: |
  The old data directory is in place on the host, and etcd is stopped and fenced on all hosts. The revision is raised in the database, which
  the other members receive when they join.
parameters:
  host: {type: host, help: The host with the newest data.}
  old: {type: object, help: The output of `recovery.put_back`.}
facts:
  copies: {hosts: "${{ host }}", do: {etcd.survey: {}}}
let:
  # The raised revision is not in the WAL. After a Raft snapshot, members that join receive the database instead.
  forced: "${{ {'force-new-cluster': 'true', 'heartbeat-interval': '10', 'election-timeout': '100', 'snapshot-count': '1'} }}"
steps:
  - id: alone
    phase:
      title: Raise the revision and start ${{ host.name }} as a single-member cluster
      running: Starting ${{ host.name }} with a raised revision
      done: Started ${{ host.name }} with a raised revision
    hosts: ${{ host }}
    steps:
      # Raise the revision in the database, so that watch clients resync.
      - id: raise
        when: not old.has_unapplied
        do: {etcd.raise_revision: {data_dir: "${{ facts.copies.data_dir }}", to: "${{ old.raise_to }}"}}
      # Set force-new-cluster for one start.
      - id: forced
        hold: {service.override: {name: force-new-cluster, settings: "${{ forced }}"}}
        steps:
          # Start etcd, which removes all other members.
          - id: start
            do:
              etcd.force_new_cluster:
                member: ${{ old.member_id }}
                cluster: ${{ old.cluster_id }}
                name: ${{ old.name }}
                peer_url: ${{ old.peer_url }}
                client_url: ${{ host.client_url }}
                past: ${{ old.commit }}
                settings: ${{ forced }}
                version: ${{ facts.copies.version }}
            expect: [{cluster: {quorum: true}}, {members: {count: 1, voters: 1}}]
            within: 5m
      # Restart etcd with its normal settings.
      - {id: unforced, include: parts/restart-unforced, with: {host: "${{ host }}"}}
      # If the WAL had unapplied requests, raise the revision only now.
      - id: raised
        when: old.has_unapplied
        include: parts/restart-raised
        with: {host: "${{ host }}", data_dir: "${{ facts.copies.data_dir }}", to: "${{ old.raise_to }}"}
      # Wait until the member is healthy.
      - {id: back, do: {wait: {}}, expect: [{cluster: {healthy: true}}], within: 5m}
      # Verify a read and a write.
      - {id: prove, do: {etcd.prove: {}}, within: 1m}
  - id: grow
    for_each: old.joiners
    as: joiner
    phase:
      title: Add ${{ old.joiners | join(', ') }} back to the cluster
      running: Adding ${{ old.joiners | join(', ') }} back to the cluster
      done: Added ${{ old.joiners | join(', ') }} back to the cluster
    steps:
      # Add a new member on the host.
      - id: join
        include: join-member
        with: {host: "${{ joiner }}", recovery: {like: "${{ host }}", size: "${{ old.size }}"}}
        if_stuck: >-
          to continue without ${{ joiner }}: etcdops runs abandon ${{ run.id }}, then etcdops remove-member ${{ joiner }}, then
          etcdops add-member for each host that has not joined yet
  - id: members
    phase: {title: Verify reads and writes, running: Verifying reads and writes, done: Verified reads and writes}
    include: parts/prove-members
    with: {hosts: "${{ [host.name] + old.joiners }}"}
