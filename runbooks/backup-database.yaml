title: Stop ${{ host.name }} and back up its database
description: |
  Backs up the database file of one member for a recovery. It works without quorum and with a corrupt WAL. Every page is verified.
  etcd is started again afterwards, by a timer on the host if the connection is lost. It stays stopped if it was stopped before or could not
  start again. A corrupt database is kept as a backup that is marked as damaged.
parameters:
  host: {type: host, help: The host whose database is copied.}
  keep_stopped: {type: bool, default: false, help: "Leave etcd stopped, because a restore of this data follows."}
  notice: {type: text, default: "''", help: A warning for the plan. `recover` uses it to announce the restore that follows.}
facts:
  etcd: {hosts: "${{ host }}", do: {service.inspect: {}}}
  copies: {hosts: "${{ host }}", do: {etcd.survey: {}}}
  data: {do: {members.compare: {member: "${{ host }}"}}}
  offline:
    do:
      backup.offline:
        host: ${{ host }}
        voter: ${{ host.voter }}
        up: ${{ host.up }}
        only_database: true
        keep_stopped: ${{ keep_stopped }}
        notice: ${{ notice }}
briefing: facts.offline
requires:
  - service: {on: "${{ host }}", exists: "${{ none if facts.etcd.masked else true }}", data_dir_empty: false}
  - disk: {of: ["${{ host }}"], own: 1MiB, library: "${{ facts.offline.size }}"}
steps:
  - id: host_work
    phase:
      title: Stop ${{ host.name }} and copy its database to the backup store
      running: Copying the database of ${{ host.name }}
      done: Copied the database of ${{ host.name }}
    hosts: ${{ host }}
    hold: {config.freeze: {at_most: 6h}}
    steps:
      # Move leadership to another member.
      - id: hand_over
        when: facts.offline.hands_over
        do: {leader.move: {away_from: "${{ host }}"}}
      # Keep etcd stopped during the copy.
      - id: stopped
        # Longer than the fetch may take: an etcd that starts meanwhile would spoil it.
        hold:
          service.stop:
            start_again_after: 5h
            keep_stopped: ${{ facts.offline.stays_stopped }}
        allow: [quorum_loss]
        steps:
          # Download the database, and verify every page.
          - id: fetch
            do:
              backup.fetch:
                path: ${{ facts.etcd.data_dir }}/member/snap/db
                database_of: ${{ facts.copies.cluster_id }}
                agreement: ${{ facts.data.agreement }}
                keep_damaged: true
            timeout: 4h
