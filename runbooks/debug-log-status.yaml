title: Show the log levels of ${{ cluster.name }}
description: |
  For each member the level that it runs with, and when the host takes debug logging back. Up to etcd 3.4 a level that was set while etcd
  ran is found in its log.
command:
  name: debug-log status
  about: Show each member's log level and when it reverts
  position: 7
  only_looks: true
  arguments:
    - {parameter: hosts, value: HOST, help: "Hosts to show (default: all members)"}
  examples:
    - "etcdops debug-log status"
parameters:
  hosts: {type: host, many: true, default: cluster.hosts}
steps:
  # Show the level and the revert timer of each reachable host.
  - id: look
    hosts: ${{ hosts }}
    unreachable: skip
    do: {service.inspect: {log_level: true}}
