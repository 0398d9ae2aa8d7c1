title: Regain quorum with the data on ${{ sequence.source }}
description: |
  Starts the members whose data is intact. Hosts whose data must not count toward a quorum are fenced first.
parameters:
  sequence: {type: object, help: The sequence of `recover-full`.}
facts:
  newest: {hosts: "${{ sequence.source }}", do: {etcd.survey: {}}}
steps:
  - id: lost
    when: sequence.overrule | length > 0
    phase:
      title: Stop and fence etcd on ${{ sequence.overrule | join(', ') }}
      running: Stopping etcd on ${{ sequence.overrule | join(', ') }}
      done: Stopped and fenced etcd on ${{ sequence.overrule | join(', ') }}
    include: parts/stop-and-fence
    with: {hosts: "${{ sequence.overrule }}"}
  # Plan the later steps with the member list of the newest data.
  - id: listed
    do:
      members.expect:
        members: ${{ facts.newest.members }}
        cluster: ${{ facts.newest.cluster_id }}
        version: ${{ facts.newest.version }}
  # Start the members, and wait for a leader.
  - {id: intact, include: recover-start, with: {hosts: "${{ sequence.start }}", restart: "${{ sequence.restart }}"}}
