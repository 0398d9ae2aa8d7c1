title: Stop ${{ host.name }} and back up its database alone
description: |
  For a recovery: the database of one copy, whatever its log is like and whether or not the members find each other. All of its pages are read
  before it counts as a backup. etcd is started again afterwards, by the host itself if this machine is gone by then. It is left stopped if it
  was stopped before, keeps crashing, or has damaged data.
parameters:
  host: {type: host, help: The host whose database is copied.}
facts:
  etcd: {hosts: "${{ host }}", do: {service.inspect: {}}}
  copies: {hosts: "${{ host }}", do: {etcd.survey: {}}}
requires:
  - service: {on: "${{ host }}", exists: true, data_dir_empty: false}
  - disk: {of: ["${{ host }}"], own: 1048576, library: "${{ facts.copies.size }}"}
steps:
  - id: host_work
    hosts: ${{ host }}
    hold: {config.freeze: {at_most: 6h}}
    steps:
      - id: hand_over
        when: host.voter and host.up
        do: {leader.move: {away_from: "${{ host }}"}}
      - id: stopped
        # Longer than the fetch may take: an etcd that starts meanwhile would spoil it.
        hold:
          service.stop:
            start_again_after: 5h
            keep_stopped: ${{ facts.etcd.crashing or facts.copies.read and not facts.copies.intact }}
        allow: [quorum_loss]
        steps:
          - id: fetch
            do: {backup.fetch: {path: "${{ facts.etcd.data_dir }}/member/snap/db", database_of: "${{ facts.copies.cluster_id }}"}}
            timeout: 4h
