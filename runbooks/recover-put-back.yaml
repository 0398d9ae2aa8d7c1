title: Put the old data of ${{ cluster.name }} back
description: |
  A data directory that was moved aside goes back to its place, on every given host, and etcd is started from it. For hosts on which a restore
  or a person left something that etcd cannot start from, while the old data is whole, and for a cluster that began again without its data,
  because `data-dir` led to another folder. What is there now is renamed, never deleted. If another
  cluster may have newer data, for example one that was restored since, old data returns only if its own cluster is named.
parameters:
  hosts:
    type: host
    many: true
    default: inventory.alive
    help: The hosts whose old data returns, if it is whole (default all).
  of_cluster:
    type: text
    default: none
    help: The cluster whose old data returns, by its ID (default the newest one, if that is certain).
facts:
  copies: {hosts: "${{ inventory.alive }}", do: {etcd.survey: {old_data_of: "${{ of_cluster }}"}}}
let:
  named: ${{ hosts | map(attribute='name') | list }}
  found: ${{ facts.copies.all | selectattr('beside') | selectattr('host', 'in', named) | list }}
  back: ${{ found | map(attribute='host') | list }}
  replaced: ${{ found | rejectattr('empty') | map(attribute='host') | list }}
  with_log: ${{ found | selectattr('beside_log') | map(attribute='host') | list }}
  usable: ${{ facts.copies.all | selectattr('intact') | selectattr('voter') | rejectattr('blank') | map(attribute='host') | list }}
  ready: ${{ usable | reject('in', back) | list }}
requires:
  - old_copies:
      on: ${{ back }}
      among: ${{ inventory.alive }}
      of_cluster: ${{ of_cluster }}
      last_cluster: ${{ cluster.known_id }}
  - disk: {of: "${{ back }}", own: 1048576}
steps:
  - id: frozen
    hosts: ${{ back }}
    hold: {config.freeze: {at_most: 4h}}
    steps:
      - {id: stop, risk: destroy, allow: [quorum_loss], do: {service.stop: {fence: true}}, within: 2m}
      - {id: back, do: {file.swap: {path: "${{ facts.copies.beside_place }}", new: "${{ facts.copies.beside }}"}}}
      - id: log
        when: with_log | length > 0
        hosts: "${{ with_log }}"
        do: {file.swap: {path: "${{ facts.copies.wal_dir }}", new: "${{ facts.copies.beside_log }}"}}
      - id: start
        hosts: "${{ back + ready }}"
        at_once: 1
        do: {service.start: {unfence: true}}
        expect: [{service: {running: true}}]
        within: 2m
      - {id: verify, do: {wait: {}}, expect: [{cluster: {quorum: true, leader: true}}], within: 5m}
  - {id: report, do: {cluster.report: {}}}
  - id: replaced
    when: replaced | length > 0
    do:
      note: {text: "The data from before this run is next to the old data on ${{ replaced | join(', ') }}, as *.etcdops-${{ run.id }}.old."}
  - id: afterwards
    do: {note: {text: "The old data is back on ${{ back | join(', ') }}. Take a backup now (etcdops backup)."}}
