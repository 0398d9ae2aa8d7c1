title: Move ${{ cluster.name }} to ${{ joining | join(', ') }}
description: |
  Moves the cluster to new hosts without downtime, for example to change the operating system. For
  each host, a new member joins and catches up before an old one is removed, the leader last. The
  old hosts are fenced and keep their data.
parameters:
  hosts: {type: host, many: true, default: inventory.spare_hosts, help: "The new hosts, with etcd installed and stopped."}
let:
  names: ${{ hosts | names }}
  leaving: ${{ cluster.members | rejectattr('host', 'in', names) | list }}
  count: ${{ leaving | length }}
  joining: "${{ ((hosts | rejectattr('is_member') | batch(count) | list) + [[]]) | first if count else [] }}"
requires:
  - cluster: {healthy: true}
  - spares: {free: "${{ hosts | rejectattr('is_member') | names }}", needed: "${{ count }}"}
steps:
  - id: result
    when: count > 0
    do: {plan.result: {text: "Moved ${{ cluster.name }} to ${{ joining | join(', ') }}"}}
  - id: clients
    when: count > 0
    do: {plan.next_step: {text: "Point clients and load balancers at the new members", command: "etcdops members"}}
  - id: backup
    phase:
      title: Back up the cluster
      running: Backing up the cluster
      done: Backed up the cluster
    include: backup
    with: {purpose: before-replace-hosts}
  - id: each
    phase:
      title: Replace an old member with ${{ item }}
      running: Replacing an old member with ${{ item }}
      done: Replaced an old member with ${{ item }}
    for_each: joining
    steps:
      - {id: join, include: join-member, with: {host: "${{ item }}", among: "${{ hosts }}"}}
      - id: out
        include: remove-member
        with:
          member: ${{ cluster.members | rejectattr('host', 'in', names) | sort(attribute='name') | sort(attribute='leads') | first }}
          take_backup: false
          tell: false
  - {id: tell, do: {members.tell: {client_urls: "${{ cluster.client_urls }}", peer_urls: "${{ cluster.peer_urls }}"}}}
