title: Put the old data of ${{ cluster.name }} back
description: |
  Moves data directories that were set aside back into place, and starts etcd from them. Use it after a failed restore, or if the cluster
  restarted empty because `data-dir` changed. The current data directories are renamed, never deleted.
  If another cluster may have newer data, such as one that was restored since, the cluster of the old data must be named.
  If Kubernetes data goes back in time, only the newest data directory is put back. Its revision is raised, and the other members rejoin it.
parameters:
  hosts:
    type: host
    many: true
    default: inventory.alive
    help: "The hosts whose old data is put back if it is intact (default: all)."
  of_cluster:
    type: text
    default: none
    help: "The ID of the cluster that the old data belongs to (default: the newest cluster, if that is certain)."
  raise: {type: bool, default: true, help: Raise the revision if the old data has keys under /registry/ and lacks writes.}
  leases:
    type: text
    default: "'locks'"
    help: "The leases to revoke before clients connect: locks (recognized leader keys and locks, if writes may be lost), all or none."
  thaw: {type: host, many: true, default: "${{ [] }}", help: The hosts that an earlier recovery has left frozen.}
  control_planes: {type: host, many: true, default: "${{ [] }}", help: The hosts whose control plane an earlier recovery has left stopped.}
  start_clients: {type: bool, default: false, help: An earlier recovery has left the clients stopped.}
facts:
  copies: {hosts: "${{ inventory.alive }}", do: {etcd.survey: {old_data_of: "${{ of_cluster }}"}}}
  plane: {do: {control_plane.inspect: {among: "${{ inventory.alive }}"}}}
  old:
    do:
      recovery.put_back:
        on: ${{ hosts }}
        among: ${{ inventory.alive }}
        of_cluster: ${{ of_cluster }}
        raise: ${{ raise }}
        leases: ${{ leases }}
        known: ${{ cluster.known }}
let:
  named: ${{ hosts | names }}
  found: ${{ facts.copies.all | selectattr('beside') | selectattr('host', 'in', named) | list }}
  back: ${{ found | map(attribute='host') | list }}
  replaced: ${{ found | rejectattr('empty') | map(attribute='host') | list }}
  swapped: ${{ back | reject('in', facts.old.joiners) | list }}
  with_log: ${{ found | selectattr('beside_log') | map(attribute='host') | select('in', swapped) | list }}
  same_cluster: ${{ facts.copies.all | selectattr('cluster_id', 'eq', facts.old.cluster_id) | list }}
  usable: ${{ same_cluster | selectattr('intact') | selectattr('voter') | rejectattr('blank') | map(attribute='host') | list }}
  ready: ${{ usable | reject('in', back) | list }}
requires:
  - old_copies:
      on: ${{ back }}
      among: ${{ inventory.alive }}
      of_cluster: ${{ of_cluster }}
      last_cluster: ${{ cluster.known_id }}
  - disk: {of: "${{ back }}", own: 1048576}
steps:
  - {id: impact, do: {plan.impact: {data_loss: "${{ facts.old.data_loss }}"}}}
  - {id: warnings, do: {plan.warn: {text: "${{ facts.old.warnings }}"}}}
  - id: frozen
    hosts: ${{ back }}
    hold: {config.freeze: {at_most: 4h}}
    also: {hosts: "${{ facts.plane.hosts }}", hold: {control_plane.stop: {}}}
    steps:
      - id: stop
        phase:
          title: Stop and fence etcd on ${{ back | join(', ') }}
          running: Stopping etcd on ${{ back | join(', ') }}
          done: Stopped and fenced etcd on ${{ back | join(', ') }}
        risk: destroy
        allow: [quorum_loss]
        do: {service.stop: {fence: true}}
        within: 2m
      - id: back
        phase:
          title: Move the old data directories back into place
          running: Moving the old data directories back into place
          done: Moved the old data directories back into place
        hosts: ${{ swapped }}
        do: {file.swap: {path: "${{ facts.copies.beside_place }}", new: "${{ facts.copies.beside }}"}}
      - id: log
        when: with_log | length > 0
        hosts: "${{ with_log }}"
        do: {file.swap: {path: "${{ facts.copies.wal_dir }}", new: "${{ facts.copies.beside_log }}"}}
      - id: revoked
        when: facts.old.revoke is not none
        hosts: ${{ facts.old.first[:1] }}
        steps:
          - {id: stop_newest, when: host.name not in back, allow: [quorum_loss], do: {service.stop: {fence: true}}, within: 2m}
          - id: revoke
            do: {etcd.revoke_leases: {revoke: "${{ facts.old.revoke }}", alone: "${{ facts.old.raise_to > 0 }}", term: "${{ facts.old.term }}"}}
      # Without the first of these hosts, the others could elect a leader that does not have the revocations.
      - id: first
        when: facts.old.revoke is not none and facts.old.raise_to == 0
        phase: {title: Start a quorum and revoke old leases, running: Starting a quorum, done: Started a quorum and revoked old leases}
        steps:
          - id: start_first
            hosts: ${{ facts.old.first }}
            at_once: 1
            do: {service.start: {unfence: true}}
            expect: [{service: {running: true}}]
            within: 2m
          - {id: elected, hosts: "${{ facts.old.first[:1] }}", do: {wait: {}}, expect: [{cluster: {quorum: true, leader: true}}], within: 5m}
      - id: raised
        when: facts.old.raise_to > 0
        include: parts/rebuild-raised
        with:
          host: ${{ swapped | first }}
          joiners: ${{ facts.old.joiners }}
          member: ${{ facts.old.member_id }}
          cluster_id: ${{ facts.old.cluster_id }}
          name: ${{ facts.old.name }}
          peer_url: ${{ facts.old.peer_url }}
          past: ${{ facts.old.commit }}
          size: ${{ facts.old.size }}
          to: ${{ facts.old.raise_to }}
          has_unapplied: ${{ facts.old.has_unapplied }}
      - id: start
        when: facts.old.raise_to == 0
        phase: {title: Start etcd and wait for a leader, running: Starting etcd and waiting for a leader, done: Started etcd}
        hosts: "${{ back + ready }}"
        at_once: 1
        do: {service.start: {unfence: true}}
        expect: [{service: {running: true}}]
        within: 2m
      - {id: verify, do: {wait: {}}, expect: [{cluster: {quorum: true, leader: true}}], within: 5m}
  - id: release
    include: parts/release-holds
    with: {thaw: "${{ thaw }}", control_planes: "${{ control_planes }}", start_clients: "${{ start_clients }}"}
  - id: control_plane
    when: facts.plane.hosts | length > 0
    include: parts/await-control-plane
    with: {hosts: "${{ facts.plane.hosts }}", members: "${{ back + ready + facts.old.joiners }}"}
  - {id: report, do: {cluster.report: {}}}
  - {id: result, do: {plan.result: {text: "Put the old data back on ${{ back | join(', ') }}"}}}
  - id: next_steps
    for_each: facts.old.next_steps
    do: {plan.next_step: {text: "${{ item.text }}", command: "${{ item.command }}"}}
  - {id: take_backup, do: {plan.next_step: {text: Take a backup, command: etcdops backup}}}
  - id: only_copy
    when: replaced | length > 0 and facts.old.data_loss != ''
    do:
      plan.next_step:
        text: Keep the replaced data (*.etcdops-${{ run.id }}.old). It may have the only copy of the lost writes.
  - id: replaced
    when: replaced | length > 0 and facts.old.data_loss == ''
    do:
      plan.next_step:
        text: Later, delete the replaced data on ${{ replaced | join(', ') }} (*.etcdops-${{ run.id }}.old)
        command: etcdops clean
