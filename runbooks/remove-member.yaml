title: Remove ${{ member.name or member.id }} from ${{ cluster.name }}
description: |
  Removes a member and fences its host. etcd is stopped and disabled there, and its data directory
  is renamed. If the host is unreachable, fencing becomes a next step, and etcd rejects the removed
  member meanwhile. A verified backup is taken first. If the member was already removed, only its
  host is fenced.
parameters:
  member: {type: member, gone: true, suggest: cluster.members | rejectattr('up') | first, help: The member to remove.}
  take_backup: {type: bool, default: true, help: Take and verify a backup first.}
  tell: {type: bool, default: true, help: List what to update in clients and load balancers.}
  recovering: {type: bool, default: false, help: Earlier steps of the same plan restore the quorum.}
  abandon: {type: bool, default: false, help: "The host is faulty, so its data stays in place."}
  keep_data: {type: bool, default: false, help: A later step moves the data to another host.}
facts:
  left:
    hosts: "${{ [member.host] if member.host is not none and not inventory.is_statefulset else [] }}"
    unreachable: skip
    # A host that could not be stopped afterwards is reported while it is still a member.
    do: {service.inspect: {by_unit: "${{ member.is_member and not abandon }}"}}
  plane:
    do:
      control_plane.inspect:
        among: "${{ cluster.hosts | selectattr('up') | list if tell and member.is_member and not (member.up or inventory.is_statefulset) else [] }}"
        departed: "${{ [member.host] if member.host is not none else [] }}"
let:
  # A newly installed host may not have etcd yet; or the unit was masked on purpose.
  bare: ${{ facts.left.all | rejectattr('exists') | list | length > 0 and not (abandon and masked) }}
  masked: ${{ facts.left.all | selectattr('masked') | list | length > 0 }}
  active: ${{ facts.left.all | selectattr('active') | list | length > 0 }}
  with_data: ${{ facts.left.all | rejectattr('data_dir_empty') | list | length > 0 }}
  leftovers: ${{ active or with_data }}
  reachable: ${{ facts.left.all | length > 0 }}
  fences: ${{ reachable and not bare and (member.is_member or leftovers) }}
  unfenced: ${{ member.host is not none and not reachable and member.host not in run.dead and not pods }}
  renames: ${{ not abandon and not keep_data }}
  pods: ${{ inventory.is_statefulset }}
  called: ${{ member.name or member.host or member.id }}
  address: ${{ member.client_urls | join(', ') | replace('https://', '') | replace('http://', '') }}
requires:
  - cluster: {quorum: "${{ not recovering }}"}
steps:
  - id: gone
    when: not member.is_member
    do: {note: {text: "${{ member.name }} is not a member of ${{ cluster.name }}; nothing to remove"}}
  # A runbook that includes this one turns off both parameters, and saves the data itself.
  - id: own_writes
    when: fences and (take_backup or tell)
    include: parts/save-own-writes
    with: {host: "${{ member.host }}", take_backup: "${{ take_backup }}"}
  - id: out
    when: member.is_member
    steps:
      - {id: minority, when: take_backup, include: parts/save-minority, with: {member: "${{ member }}"}}
      - id: backup
        phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
        when: take_backup
        include: backup
        with: {copies: false, purpose: "before-remove-${{ called }}"}
      - id: hand_over
        phase: &remove
          title: Remove ${{ called }}
          running: Removing ${{ called }}
          done: Removed ${{ called }}
        when: member.up and not member.learner
        do: {leader.move: {away_from: "${{ member.id }}"}}
      - id: remove
        phase: *remove
        title: Remove ${{ member.name or 'the unstarted member' }} (${{ member.id }})
        guard: [{quorum: {survives: remove, of: "${{ member.id }}"}}]
        do: {member.remove: {member: "${{ member.id }}"}}
        expect: [{member: {is: "${{ member.id }}", gone: true}}, {members: {agree: true}}]
        within: 1m
  - id: left
    phase:
      title: Stop and fence etcd on ${{ member.host }}${{ ', and rename its data directory' if renames else '' }}
      running: Stopping and fencing etcd on ${{ member.host }}
      done: Stopped and fenced etcd on ${{ member.host }}
    when: fences
    hosts: "${{ [member.host] if member.host is not none else [] }}"
    unreachable: skip
    hold: {config.freeze: {at_most: 4h}}
    steps:
      - {id: stop, do: {service.stop: {fence: true, disable: true}}, within: 2m}
      - id: aside
        when: facts.left.data_dir_doubt is none and renames
        do: {file.move_aside: {path: "${{ facts.left.data_dir }}"}}
      - id: wal_aside
        when: facts.left.wal_dir is not none and facts.left.data_dir_doubt is none and renames
        do: {file.move_aside: {path: "${{ facts.left.wal_dir }}"}}
      - id: uncertain
        when: facts.left.data_dir_doubt is not none
        do: {plan.warn: {text: "The data on ${{ host.name }} stays in place, because ${{ facts.left.data_dir_doubt }}."}}
  - id: bare
    when: member.is_member and bare
    do: {plan.warn: {text: "There is nothing to stop or fence on ${{ member.host }} (${{ facts.left.says }})."}}
  - id: unreachable
    when: unfenced
    do: {plan.warn: {text: "${{ member.host }} is unreachable and cannot be fenced yet."}}
  - id: no_host
    when: member.is_member and member.host is none and not pods
    do:
      plan.warn:
        text: >-
          ${{ called }} cannot be fenced, because the inventory has no host for
          ${{ member.peer_urls | join(', ') }}.
  - id: clients
    when: member.is_member and tell and not member.learner and address != '' and not pods
    do: {plan.next_step: {text: "Remove ${{ address }} from clients, load balancers and configuration management."}}
  - id: nodes
    for_each: facts.plane.next_steps
    do: {plan.next_step: {text: "${{ item.text }}", command: "${{ item.command }}"}}
  - id: later
    when: unfenced
    do:
      plan.next_step:
        text: "If ${{ member.host }} comes back, fence it"
        command: "etcdops remove-member ${{ member.host | quote }}"
  - id: unknown_host
    when: member.is_member and member.host is none and not pods
    do:
      plan.next_step:
        text: "Move away the data directory of ${{ called }} (${{ member.peer_urls | join(', ') }}) after you disable etcd there"
        command: "systemctl disable --now etcd"
  - id: pod
    when: member.is_member and pods and member.host is not none
    do:
      plan.next_step:
        text: "Unless you scale ${{ called }} away, give it an empty volume and a new member"
        command: "etcdops replace-member ${{ member.host | quote }} --manual"
  - id: told
    when: member.is_member and tell and not pods
    do: {members.tell: {client_urls: "${{ cluster.client_urls }}", peer_urls: "${{ cluster.peer_urls }}"}}
  - id: result
    when: member.is_member or fences
    do: {plan.result: {text: "${{ 'Removed' if member.is_member else 'Fenced' }} ${{ called }}"}}
