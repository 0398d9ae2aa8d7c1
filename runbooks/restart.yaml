title: Restart etcd on ${{ hosts | names | join(', ') }}
description: |
  Restarts members one at a time, the leader last. Leadership is moved away before each restart.
  Each member must be healthy, caught up and reachable by its peers before the next one restarts.
  A restart that would lose quorum is refused.
command:
  name: restart
  about: Restart members one at a time, leader last
  position: 3
  arguments:
    - {parameter: hosts, value: HOST, help: "Hosts to restart etcd on (default: prompt)"}
  examples:
    - "etcdops restart etcd-1 etcd-2 etcd-3     # rolling restart"
    - "etcdops restart etcd-2 --yes"
parameters:
  hosts: {type: host, many: true, help: The hosts to restart etcd on.}
requires:
  - bootstrap: {none_on: "${{ hosts }}"}
steps:
  - id: each
    phase:
      title: Restart etcd on ${{ item.name }}
      running: Restarting etcd on ${{ item.name }}
      done: Restarted etcd on ${{ item.name }}
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    steps:
      # Move leadership away, so that clients see no election.
      - id: hand_over
        when: host.voter and host.up
        do: {leader.move: {away_from: "${{ host }}"}}
      # Restart etcd, and verify that it runs.
      - id: restart
        do: {service.restart: {}}
        expect: [{service: {running: true}}]
        within: 2m
      # Wait until the member is healthy, has caught up, and is reachable by its peers.
      - {id: await, include: parts/await-member, with: {host: "${{ host }}"}}
  # Report the result.
  - id: result
    do: {plan.result: {text: "Restarted etcd on ${{ hosts | names | join(', ') }}"}}
