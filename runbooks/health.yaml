title: Check the health of ${{ cluster.name }}
description: |
  Runs the checks of `etcdops health` on etcd and on the hosts. It fails if the cluster is not
  healthy within 15 seconds, or if a check cannot run. Include it before or after your own steps.
  For monitoring, use the command, which also checks the backups.
steps:
  - id: check
    title: Check the health of ${{ cluster.name }}
    do: {wait: {}}
    expect: [{health: {}}]
    within: 15s
