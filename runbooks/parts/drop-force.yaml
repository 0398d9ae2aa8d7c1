title: Remove force-new-cluster that an interrupted recovery has left
description: |
  With this override, the next start of etcd would remove all other members.
parameters:
  hosts: {type: host, many: true, help: The hosts that have the override or still run with it.}
  restart: {type: bool, help: Restart a member that serves. Otherwise later steps stop or start it.}
steps:
  - id: each
    phase:
      title: Remove force-new-cluster from ${{ item.name }}
      running: Removing force-new-cluster from ${{ item.name }}
      done: Removed force-new-cluster from ${{ item.name }}
    for_each: hosts
    steps:
      - {id: drop, hosts: "${{ item }}", do: {service.override: {name: force-new-cluster, "off": true}}}
      - id: running
        when: restart and item.up
        steps:
          - {id: hand_over, when: item.voter, do: {leader.move: {away_from: "${{ item }}"}}}
          - {id: unforced, include: parts/restart-unforced, with: {host: "${{ item }}"}}
          - {id: elected, do: {wait: {}}, expect: [{cluster: {quorum: true}}, {member: {is: "${{ item }}", healthy: true}}], within: 5m}
