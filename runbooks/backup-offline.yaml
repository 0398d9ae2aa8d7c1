title: Stop ${{ host.name }} and back up its data directory
description: |
  Stops one member and archives its data directory with the WAL. Unlike a snapshot, this includes v2 data and needs no quorum.
  etcd is started again even if the copy fails, by a timer on the host if the connection is lost. It stays stopped if it was stopped before or
  could not start again. Corrupt data is archived as it is, and the backup is marked as damaged.
parameters:
  host: {type: host, help: The host that is stopped for the copy.}
  boot: {type: bool, default: false, help: Also verify the backup by starting a temporary etcd from it.}
  notice: {type: text, default: "''", help: A warning for the plan.}
  keep_stopped: {type: bool, default: false, help: "Leave etcd stopped, because a restore of this data follows."}
facts:
  etcd: {hosts: "${{ host }}", do: {service.inspect: {}}}
  data: {do: {members.compare: {member: "${{ host }}"}}}
  plane: {do: {control_plane.inspect: {among: "${{ [] if cluster.has_quorum else [host.name] }}"}}}
  offline:
    do:
      backup.offline:
        host: ${{ host }}
        voter: ${{ host.voter }}
        up: ${{ host.up }}
        keep_stopped: ${{ keep_stopped }}
        notice: ${{ notice }}
briefing: facts.offline
requires:
  - service: {on: "${{ host }}", exists: "${{ none if facts.etcd.masked else true }}", data_dir_empty: false}
  # Space for the archive, on the host and in the backup store.
  - disk: {of: ["${{ host }}"], own: "${{ facts.offline.size }}", library: "${{ facts.offline.size }}"}
steps:
  # Pause configuration management, which would start etcd during the copy. Without quorum, also stop Kubernetes on the host.
  - id: host_work
    hosts: ${{ host }}
    hold: {config.freeze: {at_most: 4h}}
    also: {hosts: "${{ facts.plane.hosts }}", hold: {control_plane.stop: {}}}
    steps:
      # Move leadership to another member.
      - id: hand_over
        when: facts.offline.hands_over
        do: {leader.move: {away_from: "${{ host }}"}}
      - id: stopped
        phase:
          title: Stop ${{ host.name }} and archive its data directory
          running: Archiving the data directory of ${{ host.name }}
          done: Archived the data directory of ${{ host.name }}
        hold:
          service.stop:
            start_again_after: 3m
            keep_stopped: ${{ facts.offline.stays_stopped }}
        allow: [quorum_loss]
        steps:
          # Archive the data directory and the WAL on the host.
          - {id: take, do: {backup.copy: {}}, timeout: 1h}
      - id: fetch
        phase:
          title: Copy the archive to the backup store
          running: Copying the archive to the backup store
          done: Copied the archive to the backup store
        do: {backup.fetch: {path: "${{ steps.take.path }}", agreement: "${{ facts.data.agreement }}", keep_damaged: true}}
        timeout: 4h
      - id: verify
        phase: {title: Verify the backup, running: Verifying the backup, done: Verified the backup}
        when: not facts.offline.damaged
        do: {backup.verify: {backup: "${{ steps.fetch.name }}", boot: "${{ boot }}"}}
        timeout: 1h
      # After the backup, so that a member that does not recover cannot cost it.
      - id: back
        phase:
          title: Wait until ${{ host.name }} has caught up
          running: Waiting for ${{ host.name }} to catch up
          done: ${{ host.name }} has caught up
        # Without a quorum no member can catch up.
        when: host.up and cluster.has_quorum and not facts.offline.stays_stopped
        do: {wait: {}}
        expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
        within: 15m
        if_stuck: >-
          the backup is verified and in the backup store; to continue without this member: etcdops runs abandon ${{ run.id }}
  # Delete the archive from the host, where it would fill etcd's disk.
  - {id: clear, hosts: "${{ host }}", do: {file.discard: {path: "${{ steps.take.path }}"}}}
