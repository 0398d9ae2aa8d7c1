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
  copies: {hosts: "${{ host }}", do: {etcd.survey: {}}}
  data: {do: {members.compare: {member: "${{ host }}"}}}
  plane: {do: {control_plane.inspect: {among: "${{ [] if cluster.has_quorum else [host.name] }}"}}}
let:
  copy_size: ${{ facts.etcd.copy_size + 1048576 }}
  damaged: ${{ facts.copies.read and not facts.copies.intact }}
  obstacle: ${{ facts.etcd.cannot_start or (facts.copies.why if damaged else '') }}
  # A backup must not end the quorum for good, so the start checks refuse such a member.
  needed: ${{ host.voter and host.up and cluster.has_quorum and cluster.tolerates == 0 }}
  stays_stopped: ${{ obstacle != '' and not (needed and facts.etcd.cannot_start) }}
requires:
  - service: {on: "${{ host }}", exists: "${{ none if facts.etcd.masked else true }}", data_dir_empty: false}
  # Space for the archive, on the host and in the backup store.
  - disk: {of: ["${{ host }}"], own: "${{ copy_size }}", library: "${{ copy_size }}"}
steps:
  - {id: alarm, when: facts.data.alarm, do: {plan.warn: {text: "${{ facts.data.says }}."}}}
  - {id: notice, do: {plan.warn: {text: "${{ notice }}"}}}
  - id: broken
    when: stays_stopped and facts.etcd.active
    do: {plan.warn: {text: "etcd on ${{ host.name }} stays stopped, because it cannot start again: ${{ obstacle }}."}}
  - id: host_work
    hosts: ${{ host }}
    hold: {config.freeze: {at_most: 4h}}
    also: {hosts: "${{ facts.plane.hosts }}", hold: {control_plane.stop: {}}}
    steps:
      - id: hand_over
        when: host.voter and host.up and (cluster.has_quorum or not keep_stopped)
        do: {leader.move: {away_from: "${{ host }}"}}
      - id: stopped
        phase:
          title: Stop ${{ host.name }} and archive its data directory
          running: Archiving the data directory of ${{ host.name }}
          done: Archived the data directory of ${{ host.name }}
        hold:
          service.stop:
            start_again_after: 3m
            keep_stopped: ${{ keep_stopped or stays_stopped or facts.etcd.crashing and not host.up }}
        allow: [quorum_loss]
        steps:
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
        when: not damaged
        do: {backup.verify: {backup: "${{ steps.fetch.name }}", boot: "${{ boot }}"}}
        timeout: 1h
      # After the backup, so that a member that does not recover cannot cost it.
      - id: back
        phase:
          title: Wait until ${{ host.name }} has caught up
          running: Waiting for ${{ host.name }} to catch up
          done: ${{ host.name }} has caught up
        # Without a quorum no member can catch up.
        when: host.up and cluster.has_quorum and not (stays_stopped or keep_stopped)
        do: {wait: {}}
        expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
        within: 15m
        if_stuck: >-
          the backup is verified and in the backup store; to continue without this member: etcdops runs abandon ${{ run.id }}
  # It would fill the disk that etcd lives on.
  - {id: clear, hosts: "${{ host }}", do: {file.discard: {path: "${{ steps.take.path }}"}}}
  - {id: result, do: {plan.result: {text: "Backed up the ${{ 'damaged ' if damaged else '' }}data directory of ${{ host.name }}"}}}
