title: Resize ${{ cluster.name }} to ${{ members }} ${{ 'member' if members == 1 else 'members' }}
description: |
  Changes the number of voters, one member at a time. To grow, it promotes running learners,
  completes unfinished additions, and then adds spare hosts of the inventory. To shrink, it removes
  unneeded learners and then voters, the leader last. The steps are those of `promote-member`,
  `add-member` and `remove-member`. A cluster of the right size is not changed.
parameters:
  members: {type: number, help: The desired number of voters.}
  take_backup: {type: bool, default: true, help: Take and verify a backup first.}
  old_data_to: {type: text, default: "''", help: "Where a host's old data goes before it joins: backups or HOST:PATH (default: it stays)."}
facts:
  # See: etcdops runbooks reference members.resizing
  resizing: {do: {members.resizing: {to: "${{ members }}"}}}
briefing: facts.resizing
requires:
  - cluster: {healthy: true}
  # The set of voters must be certain before any member is removed.
  - members: {agree: true}
  - spares:
      free: ${{ facts.resizing.free }}
      needed: ${{ facts.resizing.needed }}
      silent: ${{ facts.resizing.silent }}
      unreachable: ${{ facts.resizing.unreachable }}
steps:
  # Say so if nothing needs to change.
  - id: nothing
    when: facts.resizing.is_settled
    do: {note: {text: "${{ cluster.name }} has ${{ members }} members; nothing to do"}}

  # Otherwise change one member at a time.
  - id: size
    when: facts.resizing.proceeds
    steps:
      # Remind the operator of the clients.
      - id: clients
        when: facts.resizing.changes_voters
        do:
          plan.next_step:
            text: "Update the list of members in clients, load balancers and configuration management"
            command: "etcdops members"

      - id: backup
        phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
        when: take_backup
        include: backup
        with: {copies: false, purpose: "before-resize"}

      # etcd accepts one learner at a time, so the unneeded ones leave before others join.
      - id: clear
        phase:
          title: Remove the learner ${{ item }}
          running: Removing the learner ${{ item }}
          done: Removed the learner ${{ item }}
        for_each: facts.resizing.idle
        steps:
          # Remove the learner and fence its host.
          - {id: learner, include: remove-member, with: {member: "${{ item }}", take_backup: false, tell: false}}

      - id: promote
        phase:
          title: Promote ${{ item }} to voter
          running: Promoting ${{ item }} to voter
          done: Promoted ${{ item }} to voter
        for_each: facts.resizing.promoted
        steps:
          # Wait until the learner has caught up, and promote it.
          - {id: vote, include: promote-member, with: {member: "${{ item }}", take_backup: false, tell: false}}

      - id: grow
        phase:
          title: Add ${{ item }}
          running: Adding ${{ item }}
          done: Added ${{ item }}
        for_each: facts.resizing.joining
        steps:
          # Back up the writes that only the old data on the host has.
          - {id: own_writes, include: parts/save-own-writes, with: {host: "${{ item }}", take_backup: "${{ take_backup }}"}}

          # Add the member, wait until it has caught up, and promote it.
          - id: join
            include: join-member
            with:
              host: ${{ item }}
              among: ${{ facts.resizing.joining }}
              old_data_to: ${{ old_data_to }}
              command: etcdops converge --members ${{ members }}

      - id: shrink
        phase:
          title: Remove ${{ item }}
          running: Removing ${{ item }}
          done: Removed ${{ item }}
        for_each: facts.resizing.leaving
        steps:
          # Remove the voter and fence its host.
          - {id: out, include: remove-member, with: {member: "${{ item }}", take_backup: false, tell: false}}

      # Show the URLs that were added and removed.
      - id: tell
        # Checked during planning, so a plan that would end with other members is refused.
        guard: [{members: {voters: "${{ members }}", no_learner: true}}]
        do: {members.tell: {client_urls: "${{ facts.resizing.client_urls }}"}}
