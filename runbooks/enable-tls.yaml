title: ${{ 'Require client certificates' if client_certs else 'Require TLS' if require else 'Enable TLS' }} on ${{ cluster.name }}
description: |
  Secures a running cluster, one member at a time and the leader last. The first pass adds TLS to
  the client port, which keeps serving plain HTTP. The second pass moves the peers to TLS. A later
  run with `require` closes plain HTTP. Members that need no change are skipped. If a member does
  not come back, its previous configuration is restored and the run stops.
parameters:
  ca: {type: text, help: "The CA that issues the certificates, as PEM."}
  ca_key:
    type: text
    default: none
    help: "The CA's private key, as a local file or HOST:FILE (default: tls.ca_key, or next to the CA certificate)."
  is_new_ca: {type: bool, default: false, help: The CA's key is written after the plan is confirmed.}
  names: {type: text, many: true, default: [], help: Additional DNS names and addresses for all certificates.}
  port: {type: number, default: none, help: "The port for TLS clients (default: that of plain HTTP)."}
  directory: {type: text, default: none, help: "The directory for the files on the hosts (default: /etc/etcd/pki)."}
  require: {type: bool, default: false, help: Close plain HTTP.}
  client_certs: {type: bool, default: false, help: "Close plain HTTP, and require client certificates."}
  valid_for: {type: duration, default: 8760h, help: How long the certificates are valid.}
  take_backup: {type: bool, default: true, help: Take and verify a backup before the member list changes.}
facts:
  tls:
    do:
      tls.compare:
        ca: ${{ ca }}
        ca_key: ${{ ca_key }}
        is_new_ca: ${{ is_new_ca }}
        names: ${{ names }}
        port: ${{ port }}
        directory: ${{ directory }}
        require: ${{ require }}
        client_certs: ${{ client_certs }}
briefing: facts.tls
let:
  ordered: ${{ cluster.hosts | sort(attribute='leads, name') | names }}
requires:
  - cluster: {healthy: true}
  - bootstrap: {none_on: "${{ facts.tls.hosts }}"}
steps:
  # Say so if no member needs a change.
  - id: nothing
    when: facts.tls.hosts | length == 0
    do: {note: {text: "${{ facts.tls.says }}"}}

  - id: backup
    phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
    when: take_backup and facts.tls.peers | length > 0
    include: backup
    with: {copies: false, purpose: before-tls}

  # Change the members that need it.
  - id: change
    when: facts.tls.hosts | length > 0
    steps:
      # Keep configuration management from reverting the edits meanwhile.
      - id: rolling
        hosts: ${{ facts.tls.hosts }}
        hold: {config.freeze: {at_most: 4h}}
        steps:
          - id: ca
            phase: &files
              title: Install the CA and the certificates
              running: Installing the CA and the certificates
              done: Installed the CA and the certificates
            for_each: facts.tls.bundles | list
            hosts: ${{ item }}
            steps:
              # Write the CA, unless the host has it.
              - id: write
                do: {file.write: {path: "${{ facts.tls.bundles[item] }}", content: "${{ ca }}", keep_existing: true}}

          - id: certificates
            phase: *files
            for_each: facts.tls.certificates | list
            hosts: ${{ item }}
            steps:
              # Create a key, and sign its certificate.
              - id: make
                do:
                  certificates.make:
                    ca: ${{ ca }}
                    ca_key: ${{ facts.tls.ca_key }}
                    files: ${{ facts.tls.certificates[item] }}
                    valid_for: ${{ valid_for }}

          - id: clients
            phase:
              title: >-
                ${{ 'Require client certificates' if client_certs else 'Close plain HTTP' if require else 'Add TLS for clients' }},
                with a rolling restart
              running: ${{ 'Requiring client certificates' if client_certs else 'Closing plain HTTP' if require else 'Adding TLS for clients' }}
              done: ${{ 'Required client certificates' if client_certs else 'Closed plain HTTP' if require else 'Added TLS for clients' }}
            for_each: ordered | select('in', facts.tls.clients) | list
            hosts: ${{ item }}
            steps:
              # Move leadership away, so that clients see no election.
              - id: hand_over
                when: host.voter
                do: {leader.move: {away_from: "${{ host }}"}}
              # Edit the configuration and restart etcd. It also loads the files with which it dials peers over TLS.
              - {id: apply, do: {tls.apply: {set: "${{ facts.tls.clients[item] }}"}}}
              # Wait until the member is healthy, has caught up, and is reachable by its peers.
              - {id: await, include: parts/await-member, with: {host: "${{ host }}"}}

          - id: names
            phase:
              title: Add names to the certificates
              running: Adding names to the certificates
              done: Added names to the certificates
            for_each: facts.tls.renewals | list
            hosts: ${{ item }}
            steps:
              # Sign the existing key again. This needs no restart.
              - id: renew
                do:
                  certificates.renew:
                    files: ${{ facts.tls.renewals[item] }}
                    ca: ${{ ca }}
                    ca_key: ${{ facts.tls.ca_key }}
                    valid_for: ${{ valid_for }}

          - id: peers
            phase:
              title: Move the peers to TLS, with a rolling restart
              running: Moving the peers to TLS
              done: Moved the peers to TLS
            for_each: ordered | select('in', facts.tls.peers) | list
            hosts: ${{ item }}
            steps:
              # Move leadership away, so that clients see no election.
              - id: hand_over_again
                when: host.voter
                do: {leader.move: {away_from: "${{ host }}"}}
              # A peer port serves only one scheme. The others try both URLs, so they reach it before and after the restart.
              - id: list_both
                do: {member.update: {member: "${{ facts.tls.peers[item].id }}", peer_url: "${{ facts.tls.peers[item].both }}"}}
                expect: [{members: {agree: true}}]
                within: 1m
              # Change the listener and restart etcd.
              - {id: listen, do: {tls.apply: {set: "${{ facts.tls.peers[item].set }}"}}}
              # Drop the plain URL from the member list.
              - id: list_new
                do: {member.update: {member: "${{ facts.tls.peers[item].id }}", peer_url: "${{ facts.tls.peers[item].after }}"}}
                expect: [{members: {agree: true}}]
                within: 1m
              # Wait until the member is healthy, has caught up, and is reachable by its peers.
              - {id: await_again, include: parts/await-member, with: {host: "${{ host }}"}}
