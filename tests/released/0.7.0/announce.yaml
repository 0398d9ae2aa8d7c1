title: Announce a run on ${{ cluster.name }}
steps:
  - id: log
    do:
      local.run:
        script: echo "$PREFIX $CLUSTER" >>~/announced
        env: {PREFIX: run on, CLUSTER: "${{ cluster.name }}"}
