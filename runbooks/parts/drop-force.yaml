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
      # Remove the override.
      - {id: drop, hosts: "${{ item }}", do: {service.override: {name: force-new-cluster, "off": true}}}
      # Restart a member that still runs with the setting.
      - id: running
        when: restart and item.up
        steps:
          # Move leadership to another member.
          - {id: hand_over, when: item.voter, do: {leader.move: {away_from: "${{ item }}"}}}
          # Restart etcd with its normal settings.
          - {id: unforced, include: parts/restart-unforced, with: {host: "${{ item }}"}}
          # Wait until the member is healthy and the cluster has quorum.
          - {id: elected, do: {wait: {}}, expect: [{cluster: {quorum: true}}, {member: {is: "${{ item }}", healthy: true}}], within: 5m}
