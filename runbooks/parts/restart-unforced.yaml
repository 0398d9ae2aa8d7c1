title: Restart etcd on ${{ host.name }} without force-new-cluster
description: |
  A member that keeps this setting would remove all other members at its next start.
parameters:
  host: {type: host, help: The host whose etcd runs with the setting.}
steps:
  - id: restart
    title: Restart etcd without force-new-cluster
    hosts: ${{ host }}
    allow: [quorum_loss]
    do: {service.restart: {}}
    expect:
      - service:
          running: true
          no_override: force-new-cluster
          runs_without: [force-new-cluster]
          runs_as_configured: [heartbeat-interval, election-timeout]
    within: 5m
