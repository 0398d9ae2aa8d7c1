title: Replace ${{ member.name or member.id }} by a new member on ${{ host.name }}
description: |
  A member is removed and another one added in its place, on its own host or on another one. Which goes first is simulated: the way on which
  more members may fail; a dead one leaves first. A verified backup is taken first. What is in data directories is renamed, never deleted.
parameters:
  member: {type: member, gone: true, suggest: cluster.members | rejectattr('up') | first, help: The member that is replaced.}
  host: {type: host, default: member.host, help: The new member's host.}
  take_backup: {type: bool, default: true, help: Take and verify a backup first.}
facts:
  old:
    hosts: "${{ [member.host] if member.host is not none else [] }}"
    unreachable: skip
    do: {service.inspect: {}}
  order: {do: {member.order: {member: "${{ member }}", host: "${{ host }}"}}}
let:
  # What this machine sees of the client port is not all: its way alone may be closed.
  runs: ${{ facts.old.all | selectattr('active') | list | length > 0 }}
  whole: ${{ facts.old.all | rejectattr('data_dir_empty') | list | length > 0 }}
  # Several members may have one name, such as etcd's default.
  is_unique: ${{ cluster.members | selectattr('name', 'eq', member.name) | list | length == 1 }}
  known_as: ${{ member.name if member.name and is_unique else member.host or member.id }}
requires:
  - cluster: {quorum: true}
steps:
  - {id: order, do: {note: {text: "${{ facts.order.why }}"}}}
  - {id: backup, when: take_backup, include: backup, with: {copies: false}}
  - id: stopped
    when: member.is_member and not member.up and not runs and whole
    do:
      note:
        text: >-
          etcd on ${{ member.host }} is stopped and has data: to start it may be enough (etcdops start ${{ member.host }}); a replacement copies the
          whole database
  - id: alive
    when: member.is_member and member.up
    do:
      confirm:
        question: ${{ known_as }} is not dead. It answers as healthy. To replace it anyway, type its name
        typed: ${{ known_as }}
  - id: running
    when: member.is_member and not member.up and runs
    do:
      confirm:
        question: >-
          ${{ known_as }} is not dead. Its unit is active on ${{ member.host }}, although it does not answer here as healthy. To replace it anyway,
          type its name
        typed: ${{ known_as }}
  - id: ready
    title: Before a member is missing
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
