title: Wait for the Kubernetes API servers
description: |
  Waits until the API servers that a recovery has stopped are ready. An API server is skipped if none of its members is running.
parameters:
  hosts: {type: host, many: true, help: The hosts whose control plane was stopped.}
  members: {type: host, many: true, help: The hosts of the running members.}
facts:
  plane: {do: {control_plane.inspect: {among: "${{ hosts }}", members: "${{ members }}"}}}
let:
  named: ${{ facts.plane.hosts | sort | join(', ') }}
steps:
  - id: ready
    phase:
      title: Wait for the Kubernetes API server on ${{ named }}
      running: Waiting for the Kubernetes API server on ${{ named }}
      done: The Kubernetes API server is ready on ${{ named }}
    when: facts.plane.hosts | length > 0
    hosts: ${{ facts.plane.hosts }}
    do: {control_plane.start: {ready: true}}
    within: 3m
    if_stuck: >-
      etcd is recovered. To finish without the API server: etcdops runs abandon ${{ run.id }}
