title: Stop and fence etcd on ${{ names }}
description: |
  Stops all members at once and keeps them from starting, so that their data no longer changes. It needs neither quorum nor etcd credentials.
  `recover --from-copy --disable-auth` runs it before it copies a database. `etcdops recover --start` lifts the fences.
parameters:
  hosts: {type: host, many: true, help: The hosts of all members.}
  backup_size: {type: number, default: 0, help: The bytes that must be free in the backup store for the runs that follow.}
  notice: {type: text, default: "''", help: A warning for the plan. `recover` uses it to announce the restore that follows.}
let:
  names: ${{ hosts | names | sort | join(', ') }}
requires:
  - disk: {of: "${{ hosts }}", own: 1048576, library: "${{ backup_size }}"}
steps:
  # Announce the outage.
  - {id: impact, do: {plan.impact: {downtime: until the members are restored or started again}}}

  # Show the warning of the recovery that follows.
  - {id: notice, do: {plan.warn: {text: "${{ notice }}"}}}

  - id: frozen
    phase:
      title: Stop and fence etcd on ${{ names }}
      running: Stopping etcd on ${{ names }}
      done: Stopped and fenced etcd on ${{ names }}
    hosts: ${{ hosts }}
    hold: {config.freeze: {at_most: 1h}}
    steps:
      # Stop the leader last.
      - id: all
        include: parts/stop-and-fence
        with: {hosts: "${{ hosts }}", last: "${{ cluster.leader.host if cluster.leader else none }}"}

  # Report the result.
  - {id: result, do: {plan.result: {text: "Stopped ${{ cluster.name }}"}}}

  # Name the command that cancels the recovery.
  - id: cancel
    do: {plan.next_step: {text: "To cancel the recovery and start etcd with its data unchanged", command: etcdops recover --start}}
