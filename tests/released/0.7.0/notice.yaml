title: Back up ${{ cluster.name }} and post a notice
description: |
  Takes a backup, writes a notice to each host while configuration management is frozen, and restarts etcd-3.
facts:
  unit: {hosts: "${{ cluster.hosts }}", do: {service.inspect: {}}}
requires:
  - cluster: {quorum: true}
steps:
  - {id: warn, do: {plan.warn: {text: Any earlier notice is replaced.}}}
  - {id: impact, do: {plan.impact: {enforce: true}}}
  - {id: result, do: {plan.result: {text: "Posted a notice on ${{ cluster.name }}"}}}
  - {id: next, do: {plan.next_step: {text: Check the cluster, command: etcdops health}}}
  - {id: take, do: {backup.take: {}}}
  - {id: verify, do: {backup.verify: {backup: "${{ steps.take.name }}"}}}
  - id: each
    for_each: cluster.hosts | sort(attribute='name')
    hosts: ${{ item }}
    phase:
      title: Post the notice on ${{ item.name }}
      running: Posting the notice on ${{ item.name }}
      done: Posted the notice on ${{ item.name }}
    steps:
      - id: frozen
        hold: {config.freeze: {at_most: 10m}}
        steps:
          - {id: write, do: {file.write: {path: /etc/notice, content: "maintenance\n", mode: "644"}}}
          - id: read
            do: {host.run: {script: "until test -e /run/read; do sleep 0.1; done", repeatable: true}}
  - {id: last, include: restart, with: {hosts: [etcd-3]}}
