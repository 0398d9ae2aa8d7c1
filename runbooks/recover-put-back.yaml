title: Put the old data of ${{ cluster.name }} back
description: |
  Moves data directories that were set aside back into place, and starts etcd from them. Use it after a failed restore, or if the cluster
  restarted empty because `data-dir` changed. The current data directories are renamed, never deleted.
  If another cluster may have newer data, such as one that was restored since, the cluster of the old data must be named.
  If the data goes back in time, only the newest data directory is put back. Its revision is raised, and the other members rejoin it.
parameters:
  hosts:
    type: host
    many: true
    default: inventory.alive
    help: "The hosts whose old data is put back if it is intact (default: all)."
  of_cluster:
    type: text
    default: none
    help: "The ID of the cluster that the old data belongs to (default: the newest cluster, if that is certain)."
  options: {type: object, default: {}, help: "What the operator has chosen for the revision, the leases and the old data."}
  paused: {type: object, default: none, help: The clients and agents that an earlier recovery has left paused.}
facts:
  copies: {hosts: "${{ inventory.alive }}", do: {etcd.survey: {old_data_of: "${{ of_cluster }}"}}}
  plane: {do: {control_plane.inspect: {}}}
  old: {do: {recovery.put_back: {on: "${{ hosts }}", of_cluster: "${{ of_cluster }}", options: "${{ options }}"}}}
briefing: facts.old
let:
  back: ${{ facts.old.stopped }}
requires:
  - old_copies:
      on: ${{ back }}
      among: ${{ inventory.alive }}
      of_cluster: ${{ of_cluster }}
      last_cluster: ${{ cluster.known_id }}
  # Space for the journal on each host that is stopped.
  - disk: {of: "${{ back }}", own: 1MiB}
steps:
  # Pause configuration management, which would start etcd again, and stop Kubernetes.
  - id: frozen
    hosts: ${{ back }}
    hold: {config.freeze: {at_most: 4h}}
    also: {hosts: "${{ facts.plane.hosts }}", hold: {control_plane.stop: {}}}
    steps:
      - id: stop
        phase:
          title: Stop and fence etcd on ${{ back | join(', ') }}
          running: Stopping etcd on ${{ back | join(', ') }}
          done: Stopped and fenced etcd on ${{ back | join(', ') }}
        risk: destroy
        allow: [quorum_loss]
        do: {service.stop: {fence: true}}
        within: 2m
      - id: back
        phase:
          title: Move the old data directories back into place
          running: Moving the old data directories back into place
          done: Moved the old data directories back into place
        hosts: ${{ facts.old.swapped }}
        do: {file.swap: {path: "${{ facts.copies.beside_place }}", new: "${{ facts.copies.beside }}"}}
      # Move a separate WAL back too.
      - id: log
        when: facts.old.swapped_wals | length > 0
        hosts: "${{ facts.old.swapped_wals }}"
        do: {file.swap: {path: "${{ facts.copies.wal_dir }}", new: "${{ facts.copies.beside_log }}"}}
      # Revoke stale locks and leader keys on the host with the newest WAL.
      - id: revoked
        when: facts.old.revoke is not none
        hosts: ${{ facts.old.first[:1] }}
        steps:
          # Stop and fence that host if its data was already in place.
          - {id: stop_newest, when: host.name not in back, allow: [quorum_loss], do: {service.stop: {fence: true}}, within: 2m}
          # Append the revocations to its WAL.
          - id: revoke
            do: {etcd.revoke_leases: {revoke: "${{ facts.old.revoke }}", alone: "${{ facts.old.raise_to > 0 }}", term: "${{ facts.old.term }}"}}
      # Without the first of these hosts, the others could elect a leader that does not have the revocations.
      - id: first
        when: facts.old.revoke is not none and facts.old.raise_to == 0
        phase: {title: Start a quorum and revoke old leases, running: Starting a quorum, done: Started a quorum and revoked old leases}
        steps:
          # Start just enough members for a quorum.
          - id: start_first
            hosts: ${{ facts.old.first }}
            at_once: 1
            do: {service.start: {unfence: true}}
            expect: [{service: {running: true}}]
            within: 2m
          # Wait for a leader.
          - {id: elected, hosts: "${{ facts.old.first[:1] }}", do: {wait: {}}, expect: [{cluster: {quorum: true, leader: true}}], within: 5m}
      # If the data goes back in time, start one member with a raised revision, and add the others to it.
      - id: raised
        when: facts.old.raise_to > 0
        include: parts/rebuild-raised
        with: {host: "${{ facts.old.swapped | first }}", old: "${{ facts.old }}"}
      - id: start
        when: facts.old.raise_to == 0
        phase: {title: Start etcd and wait for a leader, running: Starting etcd and waiting for a leader, done: Started etcd}
        hosts: "${{ facts.old.started }}"
        at_once: 1
        do: {service.start: {unfence: true}}
        expect: [{service: {running: true}}]
        within: 2m
      # Wait for a leader.
      - {id: verify, do: {wait: {}}, expect: [{cluster: {quorum: true, leader: true}}], within: 5m}
  # Resume the clients and agents that an earlier recovery has paused.
  - {id: release, include: parts/release-holds, with: {paused: "${{ paused }}"}}
  # Wait for the Kubernetes API servers that were stopped.
  - id: control_plane
    when: facts.plane.hosts | length > 0
    include: parts/await-control-plane
    with: {hosts: "${{ facts.plane.hosts }}", members: "${{ facts.old.started + facts.old.joiners }}"}
  # Report the state of the cluster.
  - {id: report, do: {cluster.report: {}}}
