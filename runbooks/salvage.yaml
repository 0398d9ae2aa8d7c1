title: Read what is left of the damaged data on ${{ hosts | map(attribute='name') | join(', ') }}
description: |
  For a recovery if no copy and no backup is whole. The data is copied as far as its disks can be read, and every valid page goes into a new
  backup, which lists the missing parts. Another host or the log may have what one host has lost. Nothing is written to the damaged data.
  etcd is left stopped where its data is damaged or it keeps crashing. On other hosts it is started again if it was running.
parameters:
  hosts: {type: host, many: true, help: The hosts whose data is read.}
facts:
  etcd: {hosts: "${{ hosts }}", do: {service.inspect: {}}}
  copies: {hosts: "${{ hosts }}", do: {etcd.survey: {}}}
let:
  named: ${{ hosts | map(attribute='name') | list }}
  size: ${{ facts.copies.all | sum(attribute='size') }}
  known: ${{ facts.copies.all | selectattr('cluster_id') | map(attribute='cluster_id') | unique | list }}
  whole: ${{ facts.copies.all | selectattr('intact') | map(attribute='host') | list }}
  bare: ${{ facts.etcd.all | rejectattr('exists') | map(attribute='host') | list }}
  empty: ${{ facts.etcd.all | selectattr('data_dir_empty') | map(attribute='host') | list }}
requires:
  # Any host without a unit or without data, if there is one.
  - service: {on: "${{ (bare + empty + named) | first }}", exists: true, data_dir_empty: false}
  # The copies with their logs, and what is made of them.
  - disk: {of: ["${{ hosts | first }}"], own: 1048576, library: "${{ size * 2 + 536870912 }}"}
steps:
  - id: needless
    when: whole | length > 0
    do:
      confirm:
        question: "The data on ${{ whole | join(', ') }} is whole: etcdops recover shows how to use it without a loss. Salvage it anyway?"
  - id: consent
    do:
      confirm:
        question: >-
          This reads damaged data: keys on unreadable pages are lost, and other keys may lack their latest changes. Continue only if there is no
          whole copy on any host, and no backup. Type the cluster's name to agree
        typed: ${{ cluster.name }}
  - id: host_work
    hosts: ${{ hosts }}
    hold: {config.freeze: {at_most: 12h}}
    steps:
      - id: hand_over
        when: named | length == 1 and host.voter and host.up
        do: {leader.move: {away_from: "${{ host }}"}}
      - id: stopped
        # Longer than the copying may take: an etcd that starts meanwhile would change the data.
        hold:
          service.stop:
            start_again_after: 3h
            keep_stopped: ${{ facts.etcd.crashing or facts.copies.read and not facts.copies.intact }}
        allow: [quorum_loss]
        steps:
          - id: read
            do: {backup.salvage: {from: "${{ named }}", cluster_id: "${{ known[0] if known | length == 1 else none }}"}}
            timeout: 2h
