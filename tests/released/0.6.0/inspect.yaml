title: Inspect the disk of ${{ host.name }}
description: |
  Waits for a technician while configuration management is frozen.
parameters:
  host: {type: host, help: The host whose disk is inspected.}
requires:
  - health: {}
steps:
  - id: frozen
    hosts: ${{ host }}
    hold: {config.freeze: {at_most: 1m}}
    steps:
      - {id: before, do: {host.run: {script: echo before >>/etc/inspection, affects: none}}}
      - id: inspect
        do: {pause: {instruction: "Inspect the disk of ${{ host.name }}."}}
        expect:
          - command: {script: test -e /run/frozen}
        within: 10s
      - {id: after, do: {host.run: {script: echo after >>/etc/inspection, affects: none}}}
  - {id: health, include: health}
