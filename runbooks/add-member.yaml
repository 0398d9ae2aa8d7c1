title: Add ${{ host.name }} to ${{ cluster.name }}
description: |
  Adds a member on a host where etcd is installed. On etcd 3.4 and newer it joins as a
  learner and is promoted when it has caught up. An existing data directory is renamed, or moved
  off the host. A verified backup is taken first. A host that already has a started member is not
  changed.
parameters:
  host: {type: host, suggest: inventory.spare_hosts | first, help: The host for the new member.}
  take_backup: {type: bool, default: true, help: Take and verify a backup first.}
  old_data_to: {type: text, default: "''", help: "Where a host's old data goes before it joins: backups or HOST:PATH (default: it stays)."}
let:
  # A listed member that never started is an unfinished addition, and does not count.
  started: ${{ host.is_member and host.member.name != '' }}
  address: ${{ (host.client_url or host.name) | replace('https://', '') | replace('http://', '') }}
requires:
  - cluster: {quorum: true}
steps:
  # Say so if the host already has a member.
  - id: there
    when: started
    do:
      note:
        text: ${{ host.name }} is already a member; nothing to add

  # Suggest the promotion if that member is a learner.
  - id: learner
    when: started and host.member.learner
    do:
      plan.next_step:
        text: "${{ host.name }} is a learner. Promote it to voter"
        command: "etcdops promote-member ${{ host.name | quote }}"

  # Otherwise add a member.
  - id: new
    when: not started
    steps:
      - id: backup
        phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
        when: take_backup
        include: backup
        with: {copies: false, purpose: "before-add-${{ host.name }}"}

      # Back up the writes that only the old data on the host has.
      - {id: own_writes, include: parts/save-own-writes, with: {host: "${{ host }}", take_backup: "${{ take_backup }}"}}

      # Add the member, wait until it has caught up, and promote it.
      - id: join
        include: join-member
        with: {host: "${{ host }}", old_data_to: "${{ old_data_to }}", command: "etcdops add-member ${{ host.name | quote }}"}

      # Show the URLs that were added.
      - {id: tell, do: {members.tell: {}}}

      # Report the result.
      - id: result
        do: {plan.result: {text: "Added ${{ host.name }}"}}

      # Remind the operator to add the new address to clients.
      - id: clients
        do: {plan.next_step: {text: "Add ${{ address }} to clients, load balancers and configuration management."}}
