title: Replace ${{ member.name or member.id }} with a new member on ${{ host.name }}
description: |
  Removes a member and adds a new one, on the same host or on another. Both orders are simulated,
  and the one that tolerates more failures is used. A dead member is removed first. A verified
  backup is taken before any change. Data directories are renamed, never deleted.
parameters:
  member: {type: member, gone: true, suggest: cluster.members | rejectattr('up') | first, help: The member to replace.}
  host: {type: host, default: member.host, help: The host for the new member.}
  take_backup: {type: bool, default: true, help: Take and verify a backup first.}
facts:
  old:
    hosts: "${{ [member.host] if member.host is not none else [] }}"
    unreachable: skip
    do: {service.inspect: {}}
  order: {do: {member.order: {member: "${{ member }}", host: "${{ host }}"}}}
let:
  # What this machine sees of the client port is not all: its way alone may be closed.
  runs: ${{ facts.old.all | selectattr('active') | rejectattr('restart_loop') | list | length > 0 }}
  exited: ${{ (facts.old.all | selectattr('failed') | list + facts.old.all | selectattr('restart_loop') | list) | length > 0 }}
  whole: ${{ facts.old.all | rejectattr('data_dir_empty') | list | length > 0 }}
  # Several members may have one name, such as etcd's default.
  is_unique: ${{ cluster.members | selectattr('name', 'eq', member.name) | list | length == 1 }}
  known_as: ${{ member.name if member.name and is_unique else member.host or member.id }}
  old_address: ${{ member.client_urls | join(', ') | replace('https://', '') | replace('http://', '') if not member.learner else '' }}
  new_address: ${{ (host.client_url or host.name) | replace('https://', '') | replace('http://', '') }}
  moves: ${{ host.name != member.host }}
requires:
  - cluster: {quorum: true}
steps:
  - {id: order, title: "${{ facts.order.why }}", do: {wait: {}}}
  - {id: corrupt, do: {plan.warn: {text: "${{ facts.order.warning }}"}}}
  - {id: minority, include: parts/save-minority, with: {member: "${{ member }}", take_backup: "${{ take_backup }}"}}
  - id: backup
    phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
    when: take_backup
    include: backup
    with: {copies: false, purpose: "before-replace-${{ known_as }}"}
  - id: old_data
    for_each: "[member.host, host.name] | select | unique | list"
    steps:
      - {id: own_writes, include: parts/save-own-writes, with: {host: "${{ item }}", take_backup: "${{ take_backup }}"}}
  - id: stopped
    when: member.is_member and not member.up and not runs and whole and not exited
    do:
      plan.warn:
        text: >-
          etcd on ${{ member.host }} is stopped but still has its data. A replacement copies the whole database.
          It may be enough to run: etcdops start ${{ member.host }}
  - id: alive
    when: member.is_member and member.up and not facts.order.warning
    do: {plan.warn: {text: "${{ known_as }} is healthy and may not need to be replaced."}}
  - id: running
    when: member.is_member and not member.up and runs
    do:
      plan.warn:
        text: >-
          ${{ known_as }} may still be alive. It does not respond as healthy from here, but etcd is running on
          ${{ member.host }}.
  - id: clients
    when: moves and old_address != ''
    do:
      plan.next_step:
        text: "Point clients and load balancers at ${{ new_address }} instead of ${{ old_address }}."
  - id: new_clients
    when: moves and old_address == ''
    do: {plan.next_step: {text: "Add ${{ new_address }} to the endpoints of clients and load balancers."}}
  - id: managed
    when: moves
    do:
      plan.next_step:
        text: "Replace ${{ member.host or known_as }} with ${{ host.name }} in configuration management before its next run."
  - id: ready
    phase:
      title: Remove ${{ member.name or member.host or member.id }}
      running: Removing ${{ member.name or member.host or member.id }}
      done: Removed ${{ member.name or member.host or member.id }}
    title: Configure etcd before the old member is removed
    when: member.is_member and not facts.order.add_first and not host.is_member and host.name != member.host and facts.order.initial_cluster != ''
    hosts: ${{ host }}
    do: {etcd.configure: {initial_cluster: "${{ facts.order.initial_cluster }}", state: existing}}
  - id: out_first
    when: not facts.order.add_first
    include: remove-member
    with: {member: "${{ member }}", take_backup: false, tell: false}
  - {id: join, include: join-member, with: {host: "${{ host }}", dialled: "${{ host.name == member.host }}"}}
  - id: out_last
    when: facts.order.add_first and member.is_member
    include: remove-member
    with: {member: "${{ member }}", take_backup: false, tell: false}
  - {id: tell, do: {members.tell: {client_urls: "${{ cluster.client_urls }}", peer_urls: "${{ cluster.peer_urls }}"}}}
  - id: result
    do: {plan.result: {text: "Replaced ${{ known_as }} with ${{ host.name if moves else 'a new member' }}"}}
