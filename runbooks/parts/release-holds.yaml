title: Resume what an earlier recovery has paused
description: |
  A recovery that fails keeps clients and configuration management stopped. The recovery that takes it over resumes them.
parameters:
  paused: {type: object, default: none, help: "The hosts in `control_planes` and `frozen`, and whether the `clients` are stopped."}
steps:
  - id: all
    when: paused is not none
    phase:
      title: Resume what the earlier recovery has paused
      running: Resuming what the earlier recovery has paused
      done: Resumed what the earlier recovery had paused
    steps:
      # Start the Kubernetes control plane.
      - {id: planes, when: paused.control_planes | length > 0, hosts: "${{ paused.control_planes }}", do: {control_plane.start: {}}}
      # Start the clients.
      - {id: clients, when: paused.clients, do: {clients.start: {}}}
      # Resume configuration management.
      - {id: agents, when: paused.frozen | length > 0, hosts: "${{ paused.frozen }}", do: {config.thaw: {}}}
