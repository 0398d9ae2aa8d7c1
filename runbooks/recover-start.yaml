title: Start the stopped members of ${{ cluster.name }}
description: |
  Restores quorum by starting etcd on every reachable host whose data is intact. A hung process is restarted. A member with missing or corrupt
  data is skipped, because it would vote without any data. A fence from an abandoned recovery is lifted if the member is still a voter and every
  host could be read. Other fences stay. If nothing shows that the leader has all writes of a member, that member's data is saved first.
parameters:
  hosts:
    type: host
    many: true
    default: inventory.alive
    help: The hosts to check.
  restart: {type: text, many: true, default: "${{ [] }}", help: Further hosts on which etcd is known to hang.}
  paused: {type: object, default: none, help: The clients and agents that an earlier recovery has left paused.}
facts:
  dead: {do: {recovery.dead: {copies_on: "${{ hosts }}"}}}
  hosts: {do: {recovery.start: {among: "${{ hosts }}", known: "${{ cluster.known }}"}}}
  plane: {do: {control_plane.inspect: {among: "${{ [] if cluster.has_quorum else hosts }}"}}}
let:
  hung: ${{ (facts.hosts.hung + restart) | unique | list }}
  named: ${{ ((facts.hosts.stopped + facts.hosts.uncompared + hung) or facts.hosts.started) | unique | sort | join(', ') }}
requires:
  - startable: {hosts: "${{ facts.hosts.current }}", seen: "${{ facts.hosts.seen }}", of_cluster: "${{ cluster.known_id }}"}
  - dead: {asked_from: "${{ hosts }}", quorum: "${{ facts.dead.quorum }}", members: "${{ facts.dead.members }}"}
steps:
  # Declare the loss. It leaves out the hosts whose data is saved below.
  - {id: impact, do: {plan.impact: {data_loss: "${{ facts.hosts.other_data_loss }}"}}}
  # Warn of each member that is restarted.
  - id: hangs
    for_each: hung
    do: {plan.warn: {text: "etcd on ${{ item }} does not respond, and is restarted."}}
  # Save the data that could not be compared, before the leader overwrites it.
  - id: save
    for_each: facts.hosts.uncompared
    steps:
      # Back up the data directory of the host.
      - {id: own_writes, include: parts/save-own-writes, with: {host: "${{ item }}", assume: true, rejoins: true}}
  - id: hung
    phase: &start
      title: Start etcd on ${{ named }}
      running: Starting etcd on ${{ named }}
      done: Started etcd on ${{ named }}
    when: hung | length > 0
    hosts: ${{ hung }}
    allow: [quorum_loss]
    do: {service.stop: {}}
    within: 2m
  - id: start
    phase: *start
    hosts: ${{ facts.hosts.started }}
    at_once: 1
    unreachable: skip
    also: {hosts: "${{ facts.plane.hosts }}", hold: {control_plane.stop: {}}}
    do: {service.start: {unfence: "${{ host.name in facts.hosts.unfenced }}"}}
    expect: [{service: {running: true}}]
    within: 2m
  - id: verify
    phase: {title: Wait for a leader, running: Waiting for a leader, done: Elected a leader}
    do: {wait: {}}
    expect: [{cluster: {quorum: true, leader: true}}]
    within: 10m
    if_stuck: >-
      if a majority runs but elects no leader, check the peer ports and the disks: etcdops logs
  # Resume the clients and agents that an earlier recovery has paused.
  - {id: release, include: parts/release-holds, with: {paused: "${{ paused }}"}}
  # Wait for the Kubernetes API servers that were stopped.
  - id: control_plane
    when: facts.plane.hosts | length > 0
    include: parts/await-control-plane
    with: {hosts: "${{ facts.plane.hosts }}", members: "${{ facts.hosts.started }}"}
  # Print the result.
  - {id: result, do: {plan.result: {text: "Restored the quorum of ${{ cluster.name }}"}}}
