# yaml-language-server: $schema=../schema.json
title: End the silence of ${{ cluster.name }}
description: |
  An `after_run` hook. Expires the silence that `silence-alerts` has created for this run. It also
  does that after a failed run, because the cluster may then need attention.
steps:
  - id: expire
    title: Expire the silence in Alertmanager
    do:
      local.run:
        env:
          ALERTMANAGER: http://127.0.0.1:9093
          AUTHOR: etcdops run ${{ run.id }}
        script: |
          set -eu
          silence() { amtool --alertmanager.url="$ALERTMANAGER" silence "$@"; }

          active=$(silence query --quiet --created-by="$AUTHOR")
          for id in $active; do
            silence expire "$id"
          done
