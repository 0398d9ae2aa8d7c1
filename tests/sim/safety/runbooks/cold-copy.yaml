title: Copy the data of ${{ host.name }} while its etcd is stopped
parameters:
  host: {type: host}
requires:
  - cluster: {healthy: true}
steps:
  - id: copied
    hosts: ${{ host }}
    steps:
      - {id: hand_over, do: {leader.move: {away_from: "${{ host }}"}}}
      - {id: stop, do: {service.stop: {}}, within: 2m}
      - {id: copy, do: {host.run: {script: cp -a /var/lib/etcd/default /var/backups/etcd, repeatable: true}}}
      - {id: start, do: {service.start: {}}, expect: [{service: {running: true}}], within: 2m}
      - id: back
        do: {wait: {}}
        expect: [{service: {running: true}}, {member: {is: "${{ host }}", healthy: true, caught_up: true}}]
        within: 15m
