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
  etcd: {hosts: "${{ hosts }}", do: {service.inspect: {}}}
  copies: {hosts: "${{ hosts }}", do: {etcd.survey: {}}}
  data: {do: {members.compare: {member: "${{ wal_of or hosts | first }}"}}}
  plane: {do: {control_plane.inspect: {among: "${{ [] if cluster.has_quorum else hosts }}"}}}
let:
  named: ${{ hosts | names }}
  size: ${{ facts.copies.all | sum(attribute='size') }}
  known: ${{ facts.copies.all | selectattr('cluster_id') | map(attribute='cluster_id') | unique | list }}
  whole: ${{ facts.copies.all | selectattr('intact') | map(attribute='host') | list }}
  bare: ${{ facts.etcd.all | rejectattr('exists') | rejectattr('masked') | map(attribute='host') | list }}
  empty: ${{ facts.etcd.all | selectattr('data_dir_empty') | map(attribute='host') | list }}
requires:
  # Any host without a unit or without data, if there is one.
  - service: {on: "${{ (bare + empty + named) | first }}", exists: "${{ true if bare else none }}", data_dir_empty: false}
  # Space for the data directories with their WALs, and for the new database. A temporary etcd needs two more copies.
  - disk: {of: ["${{ hosts | first }}"], own: 1048576, library: "${{ size * (4 if wal_of else 2) + 536870912 }}"}
steps:
  - id: impact
    when: not wal_of
    do: {plan.impact: {data_loss: "once the salvaged backup is restored, keys on unreadable pages and the latest changes of other keys"}}
  - id: needless
    when: whole | length > 0 and not wal_of
    do: {plan.warn: {text: "The data on ${{ whole | join(', ') }} is intact. To recover without salvaging, run: etcdops recover"}}
  - {id: last_resort, when: not wal_of, do: {plan.warn: {text: Continue only if no host has intact data and there is no usable backup.}}}
  - {id: notice, do: {plan.warn: {text: "${{ notice }}"}}}
  - {id: result, do: {plan.result: {text: Saved the readable data as a backup}}}
  - id: host_work
    phase:
      title: Stop etcd and build a backup from the readable data
      running: Building a backup from the readable data
      done: Built a backup from the readable data
    hosts: ${{ hosts }}
    hold: {config.freeze: {at_most: 12h}}
    also: {hosts: "${{ facts.plane.hosts }}", hold: {control_plane.stop: {}}}
    steps:
      - id: hand_over
        when: named | length == 1 and host.voter and host.up and (cluster.has_quorum or not keep_stopped)
        do: {leader.move: {away_from: "${{ host }}"}}
      - id: stopped
        # Longer than the copying may take: an etcd that starts meanwhile would change the data.
        hold:
          service.stop:
            start_again_after: 3h
            keep_stopped: >-
              ${{ keep_stopped or facts.etcd.crashing or facts.etcd.cannot_start is not none or facts.copies.read and not facts.copies.intact }}
        allow: [quorum_loss]
        steps:
          - id: read
            do:
              backup.salvage:
                from: ${{ (named | select('eq', wal_of) | list) + (named | reject('eq', wal_of) | list) }}
                replay: ${{ wal_of in named }}
                etcd_hosts: ${{ etcd_hosts }}
                agreement: ${{ facts.data.agreement if wal_of else none }}
                cluster_id: ${{ known[0] if known | length == 1 else none }}
            timeout: 2h
