# yaml-language-server: $schema=../schema.json
title: Silence the alerts of ${{ cluster.name }}
description: |
  A `before_run` hook. Creates a silence in Alertmanager for all alerts whose label `cluster` has the
  name of the cluster. `end-silence` expires it. If that never runs, the silence lasts four hours.

  It needs amtool on this machine. Set `ALERTMANAGER` in both files.
steps:
  - id: silence
    title: Create a silence in Alertmanager
    do:
      local.run:
        env:
          ALERTMANAGER: http://127.0.0.1:9093
          CLUSTER: ${{ cluster.name }}
          # `end-silence` finds the silence by its author.
          AUTHOR: etcdops run ${{ run.id }}
        script: |
          set -eu
          silence() { amtool --alertmanager.url="$ALERTMANAGER" silence "$@"; }

          active=$(silence query --quiet --created-by="$AUTHOR")
          if [ -z "$active" ]; then
            silence add --author="$AUTHOR" --comment="etcd maintenance" --duration=4h "cluster=$CLUSTER"
          fi
