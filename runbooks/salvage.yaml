title: ${{ 'Replay the WAL of ' ~ wal_of if wal_of else 'Salvage the corrupt data on ' ~ hosts | names | join(', ') }}
description: |
  The last resort if no data directory and no backup is intact. Copies all readable data and builds a new backup from the valid pages. Gaps are
  filled from other hosts and from the WAL, and the backup lists what is still missing. The corrupt data is not modified.
  etcd stays stopped where its data is corrupt or it cannot start. On other hosts it is started again if it was running.
parameters:
  hosts: {type: host, many: true, help: The hosts whose data is read.}
  wal_of: {type: text, default: "''", help: Only replay the WAL of this host onto an intact database or backup. `recover --from-copy` sets this.}
  etcd_hosts: {type: text, many: true, default: "${{ [] }}", help: The hosts on which a temporary etcd may apply that WAL.}
  keep_stopped: {type: bool, default: false, help: "Leave etcd stopped, because a restore of this data follows."}
  notice: {type: text, default: "''", help: A warning for the plan. `recover` uses it to announce the restore that follows.}
facts:
  # Refuses a host that cannot be accessed.
  etcd: {hosts: "${{ hosts }}", do: {service.inspect: {}}}
  data: {do: {members.compare: {member: "${{ wal_of or hosts | first }}"}}}
  plane: {do: {control_plane.inspect: {among: "${{ [] if cluster.has_quorum else hosts }}"}}}
  salvage:
    do:
      backup.salvage_sources:
        hosts: ${{ hosts }}
        wal_of: ${{ wal_of }}
        keep_stopped: ${{ keep_stopped }}
        notice: ${{ notice }}
briefing: facts.salvage
requires:
  # Any host without a unit or without data, if there is one.
  - service:
      on: ${{ (facts.salvage.without_unit + facts.salvage.without_data + hosts | names) | first }}
      exists: ${{ true if facts.salvage.without_unit else none }}
      data_dir_empty: false
  - disk: {of: ["${{ hosts | first }}"], own: 1MiB, library: "${{ facts.salvage.size }}"}
steps:
  - id: host_work
    phase:
      title: Stop etcd and build a backup from the readable data
      running: Building a backup from the readable data
      done: Built a backup from the readable data
    hosts: ${{ hosts }}
    hold: {config.freeze: {at_most: 12h}}
    also: {hosts: "${{ facts.plane.hosts }}", hold: {control_plane.stop: {}}}
    steps:
      # If only one host is stopped, move leadership to another member.
      - id: hand_over
        when: hosts | length == 1 and host.voter and host.up and (cluster.has_quorum or not keep_stopped)
        do: {leader.move: {away_from: "${{ host }}"}}
      # Keep etcd stopped during the copy.
      - id: stopped
        # Longer than the copying may take: an etcd that starts meanwhile would change the data.
        hold:
          service.stop:
            start_again_after: 3h
            keep_stopped: ${{ host.name in facts.salvage.stay_stopped }}
        allow: [quorum_loss]
        steps:
          # Copy the readable data, and build a backup from it.
          - id: read
            do:
              backup.salvage:
                from: ${{ facts.salvage.from }}
                replay: ${{ wal_of in facts.salvage.from }}
                etcd_hosts: ${{ etcd_hosts }}
                agreement: ${{ facts.data.agreement if wal_of else none }}
                cluster_id: ${{ facts.salvage.cluster_id }}
            timeout: 2h
