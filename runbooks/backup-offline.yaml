title: Stop ${{ host.name }} and back up its data directory
description: |
  A cold copy of a stopped member's data directory with its log, for what a snapshot does not hold (v2 data). etcd is started again also
  when the copy fails, by the host itself when this machine is gone by then. It is left stopped if it was stopped before or keeps crashing.
parameters:
  host: {type: host, help: The host that is stopped for the copy.}
  boot: {type: bool, default: false, help: Prove it also by starting a throw-away etcd from it.}
facts:
  etcd: {hosts: "${{ host }}", do: {service.inspect: {}}}
  data: {do: {members.compare: {member: "${{ host }}"}}}
let:
  copy_size: ${{ facts.etcd.copy_size + 1048576 }}
requires:
  - service: {on: "${{ host }}", exists: true, data_dir_empty: false}
  # The copy, there and here, found out before etcd stops.
  - disk: {of: ["${{ host }}"], own: "${{ copy_size }}", library: "${{ copy_size }}"}
steps:
  - {id: alarm, when: facts.data.alarm, do: {note: {text: "${{ facts.data.says }}."}}}
  - id: host_work
    hosts: ${{ host }}
    hold: {config.freeze: {at_most: 4h}}
    steps:
      - id: hand_over
        when: host.voter and host.up
        do: {leader.move: {away_from: "${{ host }}"}}
      - id: stopped
        hold:
          service.stop:
            start_again_after: 3m
            keep_stopped: ${{ facts.etcd.crashing and not host.up }}
        allow: [quorum_loss]
        steps:
          - {id: take, do: {backup.copy: {}}, timeout: 1h}
      - id: back
        # Without a quorum no member can catch up, and the copy is all the more important.
        when: host.up and cluster.has_quorum
        do: {wait: {}}
        expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
        within: 15m
      - {id: fetch, do: {backup.fetch: {path: "${{ steps.take.path }}", agreement: "${{ facts.data.agreement }}"}}, timeout: 4h}
  - {id: verify, do: {backup.verify: {backup: "${{ steps.fetch.name }}", boot: "${{ boot }}"}}, timeout: 1h}
  # It would fill the disk that etcd lives on.
  - {id: clear, hosts: "${{ host }}", do: {file.discard: {path: "${{ steps.take.path }}"}}}
