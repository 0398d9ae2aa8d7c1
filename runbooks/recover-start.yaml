title: Start what is stopped in ${{ cluster.name }}
description: |
  The first way back to a quorum, and the only one that loses nothing: etcd is started wherever it is stopped and its data is intact. A member
  whose data is gone or damaged is left out: started with an empty directory it would vote and know nothing. What a recovery has fenced that
  was given up is started too, if it votes in the newest copy and every copy could be read; other fences stay. Hosts that do not answer are
  left out.
parameters:
  hosts:
    type: host
    many: true
    default: inventory.alive
    help: The hosts to look at.
facts:
  dead: {do: {recovery.dead: {copies_on: "${{ hosts }}", known: "${{ cluster.known }}"}}}
  hosts: {do: {recovery.start: {among: "${{ hosts }}", known: "${{ cluster.known }}"}}}
requires:
  - startable: {hosts: "${{ hosts }}", seen: "${{ facts.hosts.seen }}", of_cluster: "${{ cluster.known_id }}"}
  - dead: {hosts: "${{ run.dead }}", asked_from: "${{ hosts }}", quorum: "${{ facts.dead.quorum }}", members: "${{ facts.dead.members }}"}
steps:
  - id: start
    hosts: ${{ facts.hosts.started }}
    at_once: 1
    unreachable: skip
    do: {service.start: {unfence: "${{ host.name in facts.hosts.unfenced }}"}}
    expect: [{service: {running: true}}]
    within: 2m
  - id: verify
    do: {wait: {}}
    expect: [{cluster: {quorum: true, leader: true}}]
    within: 10m
    if_stuck: >-
      if enough of them run and find no leader, they do not reach each other's peer ports, or their disks are stuck: etcdops logs shows
