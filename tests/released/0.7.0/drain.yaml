title: Drain and restart etcd-3
steps:
  - {id: mark, hosts: etcd-3, do: {host.run: {script: echo drained >>/etc/drain, affects: none}}}
  - id: drain
    do:
      local.run:
        script: test -e ~/drained && echo "$VERB $CLUSTER" >~/drained
        env: {VERB: drained, CLUSTER: "${{ cluster.name }}"}
  - {id: last, include: restart, with: {hosts: [etcd-3]}}
