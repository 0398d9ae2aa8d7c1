# yaml-language-server: $schema=../schema.json
title: Replace the data disk of ${{ host.name }}
description: |
  Stops one member and copies its data to another disk, then waits while a technician replaces the
  data disk. The data is copied back afterwards, so the member keeps its ID. The fence keeps etcd
  stopped if the host reboots meanwhile. The WAL must be in the data directory.
parameters:
  host: {type: host, help: The host whose disk is replaced.}
  spool: {type: path, default: /var/tmp, help: A directory on another disk of that host.}
facts:
  etcd: {hosts: "${{ host }}", do: {service.inspect: {}}}
let:
  saved: ${{ spool }}/etcd-${{ run.id }}
requires:
  - health: {}
steps:
  - id: backup
    phase: {title: Take a backup, running: Taking a backup, done: Took a backup}
    include: backup
    with: {copies: false, prune: false}
  - id: frozen
    hosts: ${{ host }}
    hold: {config.freeze: {at_most: 8h}}
    steps:
      - id: hand_over
        phase:
          title: Stop etcd on ${{ host.name }} and save its data
          running: Stopping etcd on ${{ host.name }} and saving its data
          done: Stopped etcd on ${{ host.name }} and saved its data
        do: {leader.move: {away_from: "${{ host }}"}}
      - id: stopped
        hold: {service.stop: {fence: true}}
        steps:
          - id: save
            do:
              host.run:
                script: |
                  set -e
                  data=${{ facts.etcd.data_dir | quote }} saved=${{ saved | quote }}
                  mkdir -p -m 700 "$saved"
                  [ "$(stat -c %d "$data/")" != "$(stat -c %d "$saved")" ] ||
                    { echo "$saved is on the disk that is replaced" >&2; exit 1; }
                  cp -a "$data/." "$saved/" && sync -f "$saved"
                affects: none
                repeatable: true
            timeout: 4h
          - id: swap
            phase:
              title: Wait for the new disk
              running: Waiting for the new disk
              done: The disk was replaced
            do:
              pause:
                instruction: >-
                  Replace the data disk of ${{ host.name }}, and mount the new one so that
                  ${{ facts.etcd.data_dir }} is an empty directory on it.
            expect:
              - command:
                  script: |
                    data=${{ facts.etcd.data_dir | quote }} saved=${{ saved | quote }}
                    [ -d "$data" ] && [ ! -e "$data/member" ] &&
                      [ "$(stat -c %d "$data/")" != "$(stat -c %d "$saved")" ] ||
                      { echo "$data is not on a new, empty disk"; exit 1; }
            within: 10s
          - id: copy_back
            phase:
              title: Copy the data back and start etcd
              running: Copying the data back and starting etcd
              done: Copied the data back and started etcd
            do:
              host.run:
                script: |
                  set -e
                  data=${{ facts.etcd.data_dir | quote }} saved=${{ saved | quote }}
                  cp -a "$saved/." "$data/" && sync -f "$data"
                affects: none
                repeatable: true
            timeout: 4h
      - {id: await, include: parts/await-member, with: {host: "${{ host }}"}}
  - {id: health, include: health}
  - {id: result, do: {plan.result: {text: "Replaced the data disk of ${{ host.name }}"}}}
  - {id: tidy, do: {plan.next_step: {text: "Delete ${{ saved }} on ${{ host.name }}."}}}
