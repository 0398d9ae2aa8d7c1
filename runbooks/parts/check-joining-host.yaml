title: Check that ${{ host.name }} can join ${{ cluster.name }}
description: |
  Checks the member list, and the service, addresses, version, quota, clock, disks and peer connections of the host.
parameters:
  host: {type: host, help: The host for the new member.}
  joining: {type: object, help: The output of `member.joining`.}
  compacted: {type: bool, help: Earlier steps bring the database below its quota.}
  command: {type: text, default: none, help: "The command of this plan, if it has the flag --old-data-to."}
facts:
  etcd: {hosts: "${{ host }}", do: {service.inspect: {}}}
  settings:
    hosts: ${{ host }}
    do: {settings.inherit: {like: "${{ joining.like }}", backup: "${{ joining.settings_backup }}", size: "${{ joining.size }}"}}
  tls: {hosts: "${{ host }}", do: {tls.inherit: {like: "${{ joining.like }}", backup: "${{ joining.backup }}"}}}
requires:
  - cluster: {quorum: "${{ not joining.is_recovery }}"}
  - members:
      no_name: ${{ joining.name }}
      no_peer_url: ${{ none if host.is_member else host.peer_url }}
      no_learner: ${{ not host.is_member and joining.max_learners == 1 }}
  - service: {on: "${{ host }}", exists: true, running: "${{ none if joining.runs_unused_etcd else false }}"}
  - service: {on: "${{ host }}", may_begin: true}
  - listens: {on: "${{ host }}", at: "${{ host.peer_url }}", clients_at: "${{ host.client_url }}"}
  - version: {of: "${{ host }}", may_join: true, voters: "${{ joining.voter_hosts }}", recovering: "${{ joining.is_recovery }}"}
  - configurable: {of: ["${{ host }}"], at: "${{ host.peer_url }}", beside: "${{ cluster.named_peers }}"}
  - quota: {of: ["${{ host }}"], above: "${{ 0 if compacted else joining.size }}", planned: "${{ facts.settings.quota }}"}
  - clock: {of: ["${{ host }}"], within: 60s}
  # Space for the database, for as much again in replayed WAL entries, and for two preallocated WAL files.
  - disk:
      of: ["${{ host }}"]
      found: ${{ facts.etcd.all }}
      free: ${{ joining.size * 2 }}
      log: 128MiB
      senders: ${{ joining.senders }}
      leaving: ${{ joining.leaving }}
      kept_on: ${{ joining.kept_on }}
      kept_in: ${{ joining.kept_in }}
      kept_in_backups: ${{ joining.kept_in_backups }}
      command: ${{ command }}
  - old_data:
      of: ${{ joining.leaving if joining.sends_data else [] }}
      found: ${{ facts.etcd.all }}
      on: ${{ joining.kept_on or '' }}
      folder: ${{ joining.kept_in }}
  - peers:
      between: ${{ joining.peer_hosts }}
      urls: ${{ joining.peer_urls }}
      strangers: ${{ cluster.members | selectattr('up') | rejectattr('host') | map(attribute='peer_urls') | list }}
      and: ${{ host }}
      at: ${{ host.peer_url }}
      tls: ${{ host.peer_url is startingwith('https:') }}
      silent: ${{ joining.peers_may_be_down }}
      dialled: ${{ joining.is_dialled }}
      unprepared: ${{ facts.tls.needed or joining.runs_unused_etcd }}
steps: []
