title: Regain quorum with the data on ${{ source.name }}
description: |
  Starts the members whose data is intact. Hosts whose data must not count toward a quorum are fenced first.
parameters:
  source: {type: host, help: The host with the newest data.}
  start: {type: host, many: true, help: The hosts on which etcd starts with its own data.}
  restart: {type: host, many: true, help: The hosts on which etcd hangs.}
  overrule: {type: host, many: true, help: The hosts whose data must not count toward a quorum.}
facts:
  newest: {hosts: "${{ source }}", do: {etcd.survey: {}}}
steps:
  - id: lost
    when: overrule | length > 0
    phase:
      title: Stop and fence etcd on ${{ overrule | names | join(', ') }}
      running: Stopping etcd on ${{ overrule | names | join(', ') }}
      done: Stopped and fenced etcd on ${{ overrule | names | join(', ') }}
    include: parts/stop-and-fence
    with: {hosts: "${{ overrule }}"}
  # Plan the later steps with the member list of the newest data.
  - id: listed
    do:
      members.expect:
        members: ${{ facts.newest.members }}
        cluster: ${{ facts.newest.cluster_id }}
        version: ${{ facts.newest.version }}
  # Start the members, and wait for a leader.
  - {id: intact, include: recover-start, with: {hosts: "${{ start }}", restart: "${{ restart | names }}"}}
