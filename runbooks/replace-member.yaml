title: Replace ${{ member.name or member.id }} with a new member on ${{ 'the same host' if host.name == member.name and not moves else host.name }}
description: |
  Removes a member and adds a new one, on the same host or on another. Both orders are simulated,
  and the one that tolerates more failures is used. A dead member is removed first. A verified
  backup is taken before any change. Data directories are renamed, or moved off the host.
parameters:
  member: {type: member, gone: true, suggest: cluster.members | rejectattr('up') | first, help: The member to replace.}
  host: {type: host, default: member.host, help: The host for the new member.}
  take_backup: {type: bool, default: true, help: Take and verify a backup first.}
  old_data_to: {type: text, default: "''", help: "Where a host's old data goes before it joins: backups or HOST:PATH (default: it stays)."}
requires:
  - cluster: {quorum: true}
steps:
  - {id: order, title: "${{ facts.order.why }}", do: {wait: {}}}
  - {id: corrupt, do: {plan.warn: {text: "${{ facts.order.warning }}"}}}

  # Save the data, including writes that only the old member has.
  - {id: minority, include: parts/save-minority, with: {member: "${{ member }}", take_backup: "${{ take_backup }}"}}
  - id: backup
    phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
    when: take_backup
    include: backup
    with: {copies: false, purpose: "before-replace-${{ name }}"}
  - id: old_data
    for_each: "[member.host, host.name] | select | unique | list"
    steps:
      - {id: own_writes, include: parts/save-own-writes, with: {host: "${{ item }}", take_backup: "${{ take_backup }}"}}
  - id: advice
    include: parts/advise-replacement
    with: {member: "${{ member }}", host: "${{ host }}", name: "${{ name }}", corrupt: "${{ facts.order.warning | bool }}"}

  # Remove the old member and add the new one, in the safer order.
  - id: ready
    phase: {title: "Remove ${{ old }}", running: "Removing ${{ old }}", done: "Removed ${{ old }}"}
    title: Configure etcd before the old member is removed
    when: not facts.order.add_first and can_configure_early
    hosts: ${{ host }}
    do: {etcd.configure: {initial_cluster: "${{ facts.order.initial_cluster }}", state: existing}}
  - id: out_first
    when: not facts.order.add_first
    include: remove-member
    with: {member: "${{ member }}", take_backup: false, tell: false, keep_data: "${{ not moves and ':' in old_data_to }}"}
  - id: join
    include: join-member
    with:
      host: ${{ host }}
      dialled: ${{ host.name == member.host }}
      old_data_to: ${{ old_data_to }}
      command: etcdops replace-member ${{ name | quote }}${{ ' --host ' ~ host.name | quote if moves else '' }}
  - id: out_last
    when: facts.order.add_first and member.is_member
    include: remove-member
    with: {member: "${{ member }}", take_backup: false, tell: false}

  - {id: tell, do: {members.tell: {client_urls: "${{ cluster.client_urls }}", peer_urls: "${{ cluster.peer_urls }}"}}}
  - id: result
    do: {plan.result: {text: "Replaced ${{ name }} with ${{ host.name if moves else 'a new member' }}"}}
facts:
  order: {do: {member.order: {member: "${{ member }}", host: "${{ host }}"}}}
let:
  # Several members may have one name, such as etcd's default.
  is_unique: ${{ cluster.members | selectattr('name', 'eq', member.name) | list | length == 1 }}
  name: ${{ member.name if member.name and is_unique else member.host or member.id }}
  old: ${{ member.name or member.host or member.id }}
  moves: ${{ host.name != member.host }}
  can_configure_early: ${{ member.is_member and moves and not host.is_member and facts.order.initial_cluster != '' }}
