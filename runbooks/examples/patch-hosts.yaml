# yaml-language-server: $schema=../schema.json
title: Patch and reboot ${{ hosts | names | join(', ') }}
description: |
  Installs updates and reboots hosts one at a time, the leader last. Each member must be healthy and
  caught up before the next host starts.
parameters:
  hosts: {type: host, many: true, help: The hosts.}
  command: {type: text, default: "'apt-get update && apt-get -y upgrade'", help: The command that installs updates. It must be safe to run twice.}
steps:
  - id: each
    phase:
      title: Patch and reboot ${{ item.name }}
      running: Patching and rebooting ${{ item.name }}
      done: Patched and rebooted ${{ item.name }}
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    steps:
      # An update of etcd itself restarts it.
      - {id: hand_over, do: {leader.move: {away_from: "${{ host }}"}}}
      - id: update
        do: {host.run: {script: "${{ command }}", risk: change, repeatable: true, affects: member_down}}
        timeout: 1h
      - {id: reboot, include: reboot, with: {hosts: ["${{ item }}"]}}
  - id: result
    do: {plan.result: {text: "Patched and rebooted ${{ hosts | names | join(', ') }}"}}
