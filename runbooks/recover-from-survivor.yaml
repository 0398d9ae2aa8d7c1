title: Bring ${{ cluster.name }} back from the copy on ${{ chosen }}${{ ' (first part, before ' ~ then ~ ')' if then else '' }}
description: |
  When no quorum can come back and no backup is good enough: the newest surviving copy becomes a cluster of one, and the others join it
  one by one. Refused while an unreachable host could hold a newer copy, unless it is named with --dead. Every other member is stopped and
  fenced first; a cold copy of the survivor is taken before it is forced.
parameters:
  survivor: {type: host, default: none, help: The host whose copy is taken (default the newest one found).}
  grow: {type: bool, default: true, help: Let the other members join again.}
  then: {type: text, default: "''", help: The command that continues afterwards.}
facts:
  copies: {hosts: "${{ inventory.alive }}", do: {etcd.survey: {}}}
  dead: {do: {recovery.dead: {copies_on: "${{ inventory.alive }}", known: "${{ cluster.known }}"}}}
  etcd: {hosts: "${{ inventory.alive }}", unreachable: skip, do: {service.inspect: {by_unit: true}}}
  rebuild:
    do: {recovery.from_survivor: {survivor: "${{ survivor }}", grow: "${{ grow }}", then: "${{ then }}", known: "${{ cluster.known }}"}}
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
  forced: ${{ snapped if facts.rebuild.log_may_be_short else alone }}
  # The members so far, and the step's host.
  with_host: ${{ (cluster.named_peers + [host.name ~ '=' ~ host.peer_url]) | sort | join(',') }}
  # The copy is fetched in the time that etcd makes the third member wait anyway. A large one would keep it waiting.
  early: ${{ joiners | length > 1 and facts.rebuild.size < 134217728 }}
  others: ${{ joiners | reject('eq', joiner) | join(', etcdops add-member ') }}
requires:
  # The cold copy of the survivor, there and here, and on each host what is noted of this run: found out before anything stops.
  - disk: {of: ["${{ chosen }}"], own: "${{ facts.rebuild.copy_size }}", library: "${{ facts.rebuild.copy_size }}"}
  - disk: {of: "${{ facts.rebuild.stopped }}", own: 1048576}
  - newest:
      is: ${{ chosen }}
      among: ${{ inventory.hosts }}
      dead: ${{ run.dead }}
      members: ${{ facts.dead.members }}
      seen: ${{ facts.rebuild.latest }}
      named: ${{ survivor is not none }}
  - service: {on: "${{ chosen }}", exists: true, may_override: force-new-cluster}
  - clock: {of: ["${{ chosen }}"], within: 60s}
  - certificates: {of: "${{ members }}"}
  - quota: {of: "${{ members }}", above: "${{ facts.rebuild.size }}"}
steps:
  - {id: loss, when: facts.rebuild.missing > 0, do: {confirm: {question: "${{ facts.rebuild.loss }} Continue?"}}}
  - id: suspect
    hosts: ${{ chosen }}
    when: "'CORRUPT' in facts.copies.alarms"
    do: {note: {text: "Warning: the data on ${{ chosen }} is suspect. It has a CORRUPT alarm, and no majority is left to verify it."}}
  - id: frozen
    hosts: ${{ facts.rebuild.stopped }}
    hold: {config.freeze: {at_most: 12h}}
    steps:
      - id: clients
        hold: {clients.stop: {}}
        steps:
          - {id: old, include: parts/stop-and-fence, with: {hosts: "${{ facts.rebuild.stopped }}"}}
          - id: alone
            hosts: ${{ chosen }}
            steps:
              - {id: copy, do: {backup.copy: {}}, timeout: 1h}
              - id: forced
                hold: {service.override: {name: force-new-cluster, settings: "${{ forced }}"}}
                steps:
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
              # Now it waits a second or two for others who might lead: time to prepare the one that joins first.
              - id: first
                when: joiners | length > 0
                hosts: ${{ joiners[:1] }}
                steps:
                  # Where there is data it stays as it is until the survivor has proved itself.
                  - {id: aside, when: host.name in facts.rebuild.empty, do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}}
                  - {id: ready, do: {etcd.configure: {initial_cluster: "${{ with_host }}", state: existing}}}
              - {id: back, do: {wait: {}}, expect: [{cluster: {healthy: true}}], within: 5m}
              - {id: disarm, when: "'NOSPACE' in facts.copies.alarms", do: {etcd.alarm_disarm: {alarm: nospace}}}
              - {id: disarm_corrupt, when: "'CORRUPT' in facts.copies.alarms", do: {etcd.alarm_disarm: {alarm: corrupt}}}
              - id: peer_url
                when: "'//localhost' in facts.copies.peer_url and host.peer_url is not none"
                do: {member.update: {member: "${{ facts.copies.member_id }}", peer_url: "${{ host.peer_url }}"}}
                expect: [{cluster: {healthy: true}}]
                within: 1m
              - {id: prove, do: {etcd.prove: {}}, within: 1m}
      - id: grow
        for_each: joiners
        as: joiner
        steps:
          - id: join
            include: join-member
            with: {host: "${{ joiner }}", recovering: true, dialled: true, size: "${{ facts.rebuild.size }}"}
            if_stuck: >-
              if ${{ joiner }} does not come back, the others need not wait for it: etcdops runs abandon ${{ run.id }}, then etcdops remove-member
              ${{ joiner }}${{ ', then for each that has not joined yet: etcdops add-member ' ~ others if others else '' }}
          # etcd takes the next member only when this one has been connected for 5 s: time to prepare it, and, as a second host has the data by
          # now, to fetch the copy.
          - id: next
            when: joiner != joiners | last
            if_stuck: >-
              if a host does not come back, the others need not wait for it: etcdops runs abandon ${{ run.id }}, then etcdops add-member for each
              that has not joined yet
            hosts: ${{ facts.rebuild.next[joiner] }}
            steps:
              - {id: next_aside, do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}}
              - {id: next_ready, do: {etcd.configure: {initial_cluster: "${{ with_host }}", state: existing}}}
          - id: fetch
            when: early and joiner == joiners | first
            hosts: ${{ chosen }}
            do: {backup.fetch: {path: "${{ steps.copy.path }}", purpose: before-force-new-cluster}}
            timeout: 4h
      - {id: members, include: parts/prove-members, with: {hosts: "${{ members }}"}}
  - {id: fetch_late, when: not early, hosts: "${{ chosen }}", do: {backup.fetch: {path: "${{ steps.copy.path }}", purpose: before-force-new-cluster}}, timeout: 4h}
  # The library has it, and it would fill etcd's disk.
  - {id: clear, hosts: "${{ chosen }}", do: {file.discard: {path: "${{ steps.copy.path }}"}}}
  - {id: report, do: {cluster.report: {}}}
  - {id: afterwards, do: {note: {text: "${{ facts.rebuild.afterwards }}"}}}
