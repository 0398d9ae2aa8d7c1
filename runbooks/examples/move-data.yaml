# yaml-language-server: $schema=../schema.json
title: Move the data of ${{ host.name }} to ${{ folder }}
description: |
  Moves the data directory to another disk while the other members serve clients. The old directory
  is kept with the suffix `.moved`, and a symlink points to the new location.
parameters:
  host: {type: host, help: The host.}
  folder: {type: path, help: "An empty directory on the new disk, owned by etcd's user."}
facts:
  etcd: {hosts: "${{ host }}", do: {service.inspect: {}}}
requires:
  - cluster: {healthy: true}
  # The copy would overwrite the files of other data.
  - command:
      on: ${{ host }}
      script: |
        folder=${{ folder | quote }}
        [ ! -e "$folder/member" ] || { echo "$folder already has data of etcd"; exit 1; }
steps:
  - id: moved
    hosts: ${{ host }}
    steps:
      - id: hand_over
        phase:
          title: Stop etcd on ${{ host.name }}
          running: Stopping etcd on ${{ host.name }}
          done: Stopped etcd on ${{ host.name }}
        do: {leader.move: {away_from: "${{ host }}"}}
      - {id: stop, do: {service.stop: {}}, within: 2m}
      - id: copy
        phase:
          title: Copy the data directory to ${{ folder }}
          running: Copying the data directory to ${{ folder }}
          done: Copied the data directory to ${{ folder }}
        title: Copy the data directory and replace it with a symlink
        do:
          host.run:
            script: |
              set -e
              data=${{ facts.etcd.data_dir | quote }} folder=${{ folder | quote }}
              [ ! -L "$data" ] || exit 0
              # A try that was cut off may have renamed the data already.
              if [ -e "$data" ]; then
                cp -a "$data/." "$folder/"
                mv -T "$data" "$data.moved"
              fi
              ln -s "$folder" "$data"
            risk: change
            repeatable: true
        timeout: 4h
      - id: start
        phase:
          title: Start etcd on ${{ host.name }}
          running: Starting etcd on ${{ host.name }}
          done: Started etcd on ${{ host.name }}
        do: {service.start: {}}
        expect: [{service: {running: true}}]
        within: 2m
      - id: back
        do: {wait: {}}
        expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
        within: 15m
      - {id: reached, include: parts/await-peers, with: {host: "${{ host }}"}}
  - id: result
    do: {plan.result: {text: "Moved the data directory of ${{ host.name }}"}}
  - id: old_data
    do:
      plan.next_step:
        text: "Delete ${{ facts.etcd.data_dir }}.moved on ${{ host.name }} when you no longer need it."
