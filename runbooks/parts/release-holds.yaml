title: Resume what an earlier recovery has paused
description: |
  A recovery that fails keeps clients and configuration management stopped. The recovery that takes it over resumes them.
parameters:
  thaw: {type: host, many: true, default: "${{ [] }}", help: The hosts that are frozen.}
  control_planes: {type: host, many: true, default: "${{ [] }}", help: The hosts whose control plane is stopped.}
  start_clients: {type: bool, help: The clients are stopped.}
steps:
  - id: all
    phase:
      title: Resume what the earlier recovery has paused
      running: Resuming what the earlier recovery has paused
      done: Resumed what the earlier recovery had paused
    steps:
      # Start the Kubernetes control plane.
      - {id: planes, when: control_planes | length > 0, hosts: "${{ control_planes }}", do: {control_plane.start: {}}}
      # Start the clients.
      - {id: clients, when: start_clients, do: {clients.start: {}}}
      # Resume configuration management.
      - {id: agents, when: thaw | length > 0, hosts: "${{ thaw }}", do: {config.thaw: {}}}
