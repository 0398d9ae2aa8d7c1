title: Promote ${{ member.name or member.id }} to voter in ${{ cluster.name }}
description: |
  Waits until a learner has caught up, and promotes it to voter. A verified backup is taken first. A
  voter is not changed.
parameters:
  member: {type: member, suggest: cluster.learners | first, help: The learner to promote.}
  take_backup: {type: bool, default: true, help: Take and verify a backup first.}
  tell: {type: bool, default: true, help: List what to update in clients and load balancers.}
let:
  address: ${{ member.client_urls | join(', ') | replace('https://', '') | replace('http://', '') }}
requires:
  - cluster: {quorum: true}
  - member: {is: "${{ member.id }}", started: true, healthy: true}
steps:
  # Say so if the member already votes.
  - id: voter
    when: not member.learner
    do: {note: {text: "${{ member.name }} is already a voter; nothing to do"}}

  # Otherwise promote it.
  - id: learner
    when: member.learner
    steps:
      - id: backup
        phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
        when: take_backup
        include: backup
        with: {copies: false, purpose: "before-promote-${{ member.name }}"}

      - id: sync
        phase:
          title: Wait until ${{ member.name }} catches up, and promote it to voter
          running: Promoting ${{ member.name }}
          done: Promoted ${{ member.name }}
        do: {wait: {}}
        expect: [{member: {is: "${{ member.id }}", on: "${{ member.host }}", caught_up: true}}]
        within: 1h

      # Promote the learner, unless that would endanger the quorum.
      - id: promote
        guard: [{quorum: {survives: promote, of: "${{ member.id }}"}}]
        do: {member.promote: {id: "${{ member.id }}"}}
        expect: [{member: {is: "${{ member.id }}", voter: true}}, {cluster: {quorum: true, leader: true}}]
        within: 2m

      # Show the URLs that were added. A learner serves no clients, so its client URL counts as new.
      - id: tell
        when: tell
        do: {members.tell: {client_urls: "${{ cluster.client_urls | reject('in', member.client_urls) | list }}"}}

      # Report the result.
      - id: result
        do: {plan.result: {text: "Promoted ${{ member.name }} to voter"}}

      # Remind the operator to add the new address to clients.
      - id: clients
        when: tell
        do: {plan.next_step: {text: "Add ${{ address }} to clients, load balancers and configuration management."}}
