title: Rebuild ${{ cluster.name }} from the surviving member ${{ chosen }} (force-new-cluster)
description: |
  Recovers from permanent quorum loss. The member with the newest data becomes a single-member cluster, and the other reachable members rejoin
  it one at a time. All members are stopped and fenced first, and the survivor's data directory is saved as a backup.
  The plan is refused while an unreachable host could have newer data, unless that host is declared dead with --dead.
parameters:
  survivor: {type: host, default: none, help: "The host to rebuild from (default: the one with the newest data)."}
  grow: {type: bool, default: true, help: Add the other reachable members back.}
  onto: {type: host, many: true, default: "${{ [] }}", help: "The hosts of the rebuilt cluster (default: those of the survivor's members)."}
  overrule:
    type: host
    many: true
    default: ${{ [] }}
    help: Hosts whose data does not count toward a quorum, unless it is newer. Hosts outside `onto` never count.
  without: {type: text, many: true, default: "${{ [] }}", help: "The abandoned hosts, which are fenced with their data in place."}
  defragment: {type: bool, default: false, help: Compact and defragment a database that has reached its quota.}
  followed: {type: bool, default: false, help: Later steps of the same plan take a backup and advise on missing members.}
  raise: {type: bool, default: true, help: Raise the revision if the survivor has keys under /registry/ and may lack writes.}
  then: {type: text, default: "''", help: The command that finishes the recovery if this run is only its first part.}
  leases:
    type: text
    default: "'locks'"
    help: "The leases to revoke before clients connect: locks (recognized leader keys and locks, if writes may be lost), all or none."
facts:
  copies: {hosts: "${{ inventory.alive }}", do: {etcd.survey: {}}}
  dead: {do: {recovery.dead: {copies_on: "${{ inventory.alive }}", known: "${{ cluster.known }}"}}}
  etcd: {hosts: "${{ inventory.alive }}", unreachable: skip, do: {service.inspect: {}}}
  units: {hosts: "${{ inventory.alive | rejectattr('name', 'in', without) | list }}", unreachable: skip, do: {service.inspect: {by_unit: true}}}
  plane: {do: {control_plane.inspect: {among: "${{ inventory.alive }}"}}}
  rebuild:
    do:
      recovery.from_survivor:
        survivor: ${{ survivor }}
        grow: ${{ grow }}
        onto: ${{ onto }}
        overrule: ${{ overrule }}
        without: ${{ without }}
        followed: ${{ followed }}
        raise: ${{ raise }}
        then: ${{ then }}
        leases: ${{ leases }}
        known: ${{ cluster.known }}
let:
  chosen: ${{ facts.rebuild.survivor }}
  joiners: ${{ facts.rebuild.joiners }}
  members: ${{ [chosen] + joiners }}
  # A single member need not wait for others: it elects itself in a tenth of a second instead of one or two.
  alone: "${{ {'force-new-cluster': 'true', 'heartbeat-interval': '10', 'election-timeout': '100'} }}"
  # etcd writes a commit index to its log with the next entry only, so the log of a killed member may be behind its database. A forced start
  # cuts the log there, and a member that joins by it would silently lack the rest (seen up to 3.5.16). Behind a raft snapshot, which every
  # entry makes etcd write then, joining members get the database instead. Each waits 7 s in it (seen with 3.5.35), so only if necessary.
  snapped: "${{ {'force-new-cluster': 'true', 'heartbeat-interval': '10', 'election-timeout': '100', 'snapshot-count': '1'} }}"
  # A raised revision is not in the log either.
  forced: ${{ snapped if facts.rebuild.log_may_be_short or facts.rebuild.raise_to > 0 else alone }}
  # The members so far, and the step's host.
  with_host: ${{ (cluster.named_peers + [host.name ~ '=' ~ host.peer_url]) | sort | join(',') }}
  # The copy is fetched in the time that etcd makes the third member wait anyway. A large one would keep it waiting.
  early: ${{ archived and joiners | length > 1 and facts.rebuild.size < 134217728 }}
  late: ${{ archived and not early }}
  archived: ${{ facts.rebuild.has_room }}
  stopped: ${{ facts.rebuild.stopped | sort | join(', ') }}
  files: ${{ 'data directory' if archived else 'database' }}
  saved: ${{ 'its ' ~ files if stopped == chosen else 'the ' ~ files ~ ' of ' ~ chosen }}
requires:
  # The cold copy of the survivor, there and here, and on each host what is noted of this run: found out before anything stops.
  - disk: {of: ["${{ chosen }}"], own: "${{ facts.rebuild.copy_size if archived else 1048576 }}", library: "${{ facts.rebuild.copy_size }}"}
  - disk: {of: "${{ facts.rebuild.stopped }}", own: 1048576}
  - newest:
      is: ${{ chosen }}
      among: ${{ inventory.hosts }}
      dead: ${{ run.dead }}
      members: ${{ facts.dead.members }}
      seen: ${{ facts.rebuild.latest }}
      named: ${{ survivor is not none }}
      discarded: ${{ facts.rebuild.discarded }}
  - service: {on: "${{ chosen }}", exists: true, may_override: force-new-cluster}
  - clock: {of: ["${{ chosen }}"], within: 60s}
  - certificates: {of: "${{ members }}"}
  - quota: {of: ["${{ chosen }}"], above: "${{ 0 if defragment else facts.rebuild.size }}"}
steps:
  - {id: impact, do: {plan.impact: {data_loss: "${{ facts.rebuild.data_loss }}"}}}
  - {id: second_outage, when: "then != ''", do: {plan.impact: {data_loss: writes between the backup and the restore}}}
  - {id: warnings, do: {plan.warn: {text: "${{ facts.rebuild.warnings }}"}}}
  - id: suspect
    hosts: ${{ chosen }}
    when: "'CORRUPT' in facts.copies.alarms"
    do: {plan.warn: {text: "The data on ${{ chosen }} is suspect. It has a CORRUPT alarm, and no majority is left to verify it."}}
  - id: frozen
    hosts: ${{ facts.rebuild.stopped }}
    hold: {config.freeze: {at_most: 12h}}
    steps:
      - id: clients
        hold: {clients.stop: {}}
        also: {hosts: "${{ facts.plane.hosts }}", hold: {control_plane.stop: {}}}
        steps:
          - id: old
            phase:
              title: Stop ${{ stopped }} and save a copy of ${{ saved }}
              running: Stopping ${{ stopped }} and saving ${{ saved }}
              done: Stopped ${{ stopped }} and saved ${{ saved }}
            include: parts/stop-and-fence
            with: {hosts: "${{ facts.rebuild.stopped }}"}
          - id: alone
            hosts: ${{ chosen }}
            steps:
              - {id: copy, when: archived, do: {backup.copy: {}}, timeout: 1h}
              - id: database
                when: not archived
                do:
                  backup.fetch:
                    path: ${{ facts.copies.data_dir }}/member/snap/db
                    database_of: ${{ facts.copies.cluster_id }}
                    purpose: before-force-new-cluster
                timeout: 4h
              - id: raise
                when: facts.rebuild.raise_to > 0 and not facts.rebuild.has_unapplied
                do: {etcd.raise_revision: {data_dir: "${{ facts.copies.data_dir }}", to: "${{ facts.rebuild.raise_to }}"}}
              - id: forced
                phase:
                  title: Start ${{ chosen }} as a single-member cluster
                  running: Starting ${{ chosen }} as a single-member cluster
                  done: Started ${{ chosen }} as a single-member cluster
                hold: {service.override: {name: force-new-cluster, settings: "${{ forced }}"}}
                steps:
                  # It removes the other members, so it has the guard of the forced start.
                  - id: revoke
                    when: facts.rebuild.revoke is not none
                    guard:
                      - newest:
                          is: ${{ chosen }}
                          among: ${{ inventory.hosts }}
                          dead: ${{ run.dead }}
                          members: ${{ facts.dead.members }}
                          empty: ${{ facts.rebuild.empty }}
                          seen: ${{ facts.rebuild.latest }}
                          named: ${{ survivor is not none }}
                          discarded: ${{ facts.rebuild.discarded }}
                          forced: true
                    do: {etcd.revoke_leases: {revoke: "${{ facts.rebuild.revoke }}", alone: true}}
                  - id: start
                    guard:
                      - newest:
                          is: ${{ chosen }}
                          among: ${{ inventory.hosts }}
                          dead: ${{ run.dead }}
                          members: ${{ facts.dead.members }}
                          empty: ${{ facts.rebuild.empty }}
                          seen: ${{ facts.rebuild.latest }}
                          named: ${{ survivor is not none }}
                          discarded: ${{ facts.rebuild.discarded }}
                          forced: true
                    do:
                      etcd.force_new_cluster:
                        member: ${{ facts.copies.member_id }}
                        cluster: ${{ facts.copies.cluster_id }}
                        name: ${{ facts.copies.name }}
                        peer_url: ${{ facts.copies.peer_url }}
                        client_url: ${{ host.client_url }}
                        discards: ${{ facts.copies.uncommitted }}
                        past: ${{ facts.copies.commit }}
                        settings: ${{ forced }}
                        version: ${{ facts.copies.version }}
                    expect: [{cluster: {quorum: true}}, {members: {count: 1, voters: 1}}]
                    within: 5m
              - {id: unforced, include: parts/restart-unforced, with: {host: "${{ chosen }}"}}
              - id: raised
                when: facts.rebuild.raise_to > 0 and facts.rebuild.has_unapplied
                include: parts/restart-raised
                with: {host: "${{ chosen }}", data_dir: "${{ facts.copies.data_dir }}", to: "${{ facts.rebuild.raise_to }}"}
              # Now it waits a second or two for others who might lead: time to prepare the one that joins first.
              - id: first
                when: joiners | length > 0
                hosts: ${{ joiners[:1] }}
                steps:
                  # Where there is data it stays as it is until the survivor has proved itself.
                  - {id: aside, when: host.name in facts.rebuild.empty, do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}}
                  - {id: ready, do: {etcd.configure: {initial_cluster: "${{ with_host }}", state: existing}}}
              - {id: back, do: {wait: {}}, expect: [{cluster: {healthy: true}}], within: 5m}
              - {id: reclaim, when: defragment, include: parts/reclaim-space}
              - {id: disarm, when: "'NOSPACE' in facts.copies.alarms", do: {etcd.alarm_disarm: {alarm: nospace}}}
              - {id: disarm_corrupt, when: "'CORRUPT' in facts.copies.alarms", do: {etcd.alarm_disarm: {alarm: corrupt}}}
              - id: peer_url
                when: "'//localhost' in facts.copies.peer_url and host.peer_url is not none"
                do: {member.update: {member: "${{ facts.copies.member_id }}", peer_url: "${{ host.peer_url }}"}}
                expect: [{cluster: {healthy: true}}]
                within: 1m
              - {id: prove, do: {etcd.prove: {}}, within: 1m}
      - id: grow
        phase:
          title: Add ${{ joiners | join(', ') }} to the cluster
          running: Adding ${{ joiners | join(', ') }} to the cluster
          done: Added ${{ joiners | join(', ') }} to the cluster
        for_each: joiners
        as: joiner
        if_stuck: "or plan again from the present state: etcdops recover"
        steps:
          - id: join
            include: join-member
            with:
              host: ${{ joiner }}
              like: ${{ chosen }}
              recovering: true
              dialled: true
              size: ${{ facts.rebuild.size }}
              compacted: ${{ defragment }}
          # etcd takes the next member only when this one has been connected for 5 s: time to prepare it, and, as a second host has the data by
          # now, to fetch the copy.
          - id: next
            when: joiner != joiners | last
            hosts: ${{ facts.rebuild.next[joiner] }}
            steps:
              - {id: next_aside, do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}}
              - {id: next_ready, do: {etcd.configure: {initial_cluster: "${{ with_host }}", state: existing}}}
          - id: fetch
            when: early and joiner == joiners | first
            hosts: ${{ chosen }}
            do: {backup.fetch: {path: "${{ steps.copy.path }}", purpose: before-force-new-cluster}}
            timeout: 4h
      # A new member may replay the whole log, which fills its database again.
      - {id: reclaim_again, when: defragment and joiners | length > 0, include: parts/reclaim-space}
      - id: members
        phase:
          title: Verify reads and writes${{ ', and store the copy as a backup' if late else '' }}
          running: Verifying reads and writes${{ ', and storing the copy' if late else '' }}
          done: Verified reads and writes${{ ', and stored the copy as a backup' if late else '' }}
        include: parts/prove-members
        with: {hosts: "${{ members }}"}
  - id: fetch_late
    when: late
    hosts: ${{ chosen }}
    do: {backup.fetch: {path: "${{ steps.copy.path }}", purpose: before-force-new-cluster}}
    timeout: 4h
  # The library has it, and it would fill etcd's disk.
  - {id: clear, when: archived, hosts: "${{ chosen }}", do: {file.discard: {path: "${{ steps.copy.path }}"}}}
  - id: control_plane
    when: facts.plane.hosts | length > 0
    include: parts/await-control-plane
    with: {hosts: "${{ facts.plane.hosts }}", members: "${{ members }}"}
  - {id: report, do: {cluster.report: {}}}
  - id: result
    do: {plan.result: {text: "Recovered ${{ cluster.name }} from ${{ chosen }}"}}
  - id: next_steps
    for_each: facts.rebuild.next_steps
    do: {plan.next_step: {text: "${{ item.text }}", command: "${{ item.command }}"}}
