title: Stop etcd on ${{ hosts | map(attribute='name') | join(', ') }}
description: |
  Stops members one at a time, the leader last, each only after leadership was moved away from it. A stop that would cost the quorum is
  refused, unless `--accept quorum` is given and the cluster's name typed. Stopped is proved: the unit is inactive, nothing holds the data
  directory, the ports are closed. Configuration management is frozen first, so that it does not start etcd again, and stays frozen while
  etcd is stopped: `etcdops start` thaws it.
command:
  name: stop
  about: Stop members one at a time, leader last
  position: 2
  arguments:
    - {parameter: hosts, value: HOST, help: "Hosts to stop etcd on (default: prompt)"}
  examples:
    - "etcdops stop etcd-2"
    - "etcdops stop etcd-2 --plan               # show the plan only"
    - "etcdops stop etcd-1 etcd-2 etcd-3 --accept quorum   # stop the whole cluster"
parameters:
  hosts: {type: host, many: true, help: The hosts whose etcd is stopped.}
  disable: {type: bool, default: false, help: Do not start it at the next boot either.}
steps:
  - id: each
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    steps:
      - id: hand_over
        when: host.voter and host.up and cluster.has_quorum
        do: {leader.move: {away_from: "${{ host }}"}}
      - {id: freeze, do: {config.freeze: {}}}
      - id: stop
        do: {service.stop: {disable: "${{ disable }}"}}
        expect: [{service: {running: false}}]
        within: 2m
      - id: others
        when: cluster.has_quorum
        do: {wait: {}}
        expect: [{cluster: {quorum: true, leader: true}}]
        within: 1m
