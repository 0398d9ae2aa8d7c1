title: Restart etcd on ${{ host.name }} without force-new-cluster
description: |
  A member that keeps that setting would throw out all others at its next start.
parameters:
  host: {type: host, help: The host of the only member.}
steps:
  - id: restart
    title: Without the override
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
