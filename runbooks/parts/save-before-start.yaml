title: Save the data of ${{ hosts | names | join(', ') }} before a leader overwrites it
description: |
  The planner puts these steps before those of any runbook that starts a member, if nothing shows that the leader has all
  writes of a host.
parameters:
  hosts: {type: host, many: true, help: The hosts whose data could not be compared.}
  waiting: {type: host, many: true, help: "Those of them on which etcd waits for a leader, and that the runbook does not start."}
steps:
  # Keep the writes that the leader may lack.
  - id: save
    for_each: hosts
    steps:
      # Back up the data directory of the host.
      - {id: own_writes, include: parts/save-own-writes, with: {host: "${{ item }}", assume: true, rejoins: true}}
  # Start the members that were stopped only for their backup.
  - id: start
    when: waiting | length > 0
    hosts: ${{ waiting }}
    at_once: 1
    do: {service.start: {}}
    expect: [{service: {running: true}}]
    within: 2m
