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
  # The hosts of members that were added but never started. An unreachable host cannot finish its join.
  begun:
    hosts: "${{ cluster.learners | selectattr('name', 'eq', '') | selectattr('host') | map(attribute='host') | list }}"
    unreachable: skip
    do: {service.inspect: {}}
# The plan's own steps change these values: each list is made when its steps are planned.
let:
  missing: ${{ [members - cluster.size, 0] | max }}
  surplus: ${{ [cluster.size - members, 0] | max }}
  promoted: "${{ ((cluster.learners | selectattr('up') | map(attribute='id') | batch(missing) | list) + [[]]) | first if missing else [] }}"
  needed: ${{ missing - (promoted | length) }}
  begun: ${{ cluster.learners | selectattr('name', 'eq', '') | selectattr('host') | map(attribute='host') | list }}
  # A host whose member this plan has removed is not a spare host.
  spare: ${{ inventory.spare_hosts | rejectattr('peer_url', 'in', cluster.known_peer_urls) | names }}
  free: ${{ (facts.begun.all | map(attribute='host') | list) + spare }}
  joining: "${{ ((free | batch(needed) | list) + [[]]) | first if needed else [] }}"
  idle: ${{ cluster.learners | rejectattr('id', 'in', promoted) | rejectattr('host', 'in', joining) | map(attribute='id') | list }}
  silent: ${{ cluster.learners | rejectattr('up') | rejectattr('name', 'eq', '') | map(attribute='id') | list }}
  # Where the requirements refuse, steps would only repeat that.
  possible: ${{ needed == 0 or (free | length >= needed and not silent) }}
  in_turn: ${{ cluster.voters | sort(attribute='name', reverse=true) | sort(attribute='leads') | list }}
  leaving: "${{ in_turn | batch(surplus) | first if surplus else [] }}"
  as_declared: ${{ missing == 0 and surplus == 0 and not cluster.learners }}
  # A learner serves no clients: its URL is announced once it votes.
  served: ${{ cluster.known_members | rejectattr('learner') | map(attribute='client_urls') | map('join', ' ') | join(' ') | split | list }}
requires:
  - cluster: {healthy: true}
  # The set of voters must be certain before any member is removed.
  - members: {agree: true}
  - spares:
      free: ${{ free }}
      needed: ${{ needed }}
      silent: ${{ silent }}
      unreachable: ${{ begun | reject('in', facts.begun.all | map(attribute='host') | list) | list }}
steps:
  - id: nothing
    when: as_declared
    do: {note: {text: "${{ cluster.name }} has ${{ members }} members; nothing to do"}}
  - id: size
    when: not as_declared and possible
    steps:
      - id: clients
        when: missing > 0 or surplus > 0
        do:
          plan.next_step:
            text: "Update the list of members in clients, load balancers and configuration management"
            command: "etcdops members"
      - id: backup
        phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
        when: take_backup
        include: backup
        with: {copies: false, purpose: "before-resize"}
      # etcd takes one learner at a time: those that are in the way of others leave before these join.
      - id: clear
        phase:
          title: Remove the learner ${{ item }}
          running: Removing the learner ${{ item }}
          done: Removed the learner ${{ item }}
        for_each: idle
        steps:
          - {id: learner, include: remove-member, with: {member: "${{ item }}", take_backup: false, tell: false}}
      - id: promote
        phase:
          title: Promote ${{ item }} to voter
          running: Promoting ${{ item }} to voter
          done: Promoted ${{ item }} to voter
        for_each: promoted
        steps:
          - {id: vote, include: promote-member, with: {member: "${{ item }}", take_backup: false, tell: false}}
      - id: grow
        phase:
          title: Add ${{ item }}
          running: Adding ${{ item }}
          done: Added ${{ item }}
        for_each: joining
        steps:
          - {id: own_writes, include: parts/save-own-writes, with: {host: "${{ item }}", take_backup: "${{ take_backup }}"}}
          - id: join
            include: join-member
            with:
              host: ${{ item }}
              dialled: true
              several: true
              old_data_to: ${{ old_data_to }}
              command: etcdops converge --members ${{ members }}
      - id: shrink
        phase:
          title: Remove ${{ item }}
          running: Removing ${{ item }}
          done: Removed ${{ item }}
        for_each: leaving
        steps:
          - {id: out, include: remove-member, with: {member: "${{ item }}", take_backup: false, tell: false}}
      - id: tell
        # Checked during planning, so a plan that would end with other members is refused.
        guard: [{members: {voters: "${{ members }}", no_learner: true}}]
        do: {members.tell: {client_urls: "${{ served }}", peer_urls: "${{ cluster.peer_urls }}"}}
      - id: result
        do:
          plan.result:
            text: "Resized ${{ cluster.name }} to ${{ members }} ${{ 'member' if members == 1 else 'members' }}"
