title: Renew the certificates of etcd on ${{ hosts | names | join(', ') }}
description: |
  Renews certificates one host at a time, and verifies each with a new connection. If etcd does not
  serve the new certificate, the old one is restored. Names, private key and key usage stay the
  same. etcd reloads certificates for each connection, so only members that use auto-TLS are
  restarted.
parameters:
  hosts: {type: host, many: true, default: inventory.member_hosts, help: The hosts to renew certificates on.}
  ca_key:
    type: text
    default: none
    help: >-
      The CA's private key, as a local file or HOST:FILE (default: tls.ca_key, or next to the CA certificate on a host or here).
  ca: {type: text, default: none, help: "Issue the certificates from this CA, as PEM."}
  command: {type: text, default: none, help: "Run this shell command on each host to replace the files, instead of signing with a key."}
  valid_for: {type: duration, default: 8760h, help: How long the new certificates are valid.}
  ending_in: {type: duration, default: none, help: Renew only certificates that expire within this time.}
facts:
  found:
    hosts: ${{ hosts }}
    do:
      certificates.inspect: &selection
        ca_key: "${{ ca_key }}"
        ca: "${{ ca }}"
        by_command: "${{ command is not none }}"
        ending_in: "${{ ending_in }}"
        valid_for: "${{ valid_for }}"
  renewal: {do: {certificates.renewal: {hosts: "${{ hosts }}", select: *selection}}}
briefing: facts.renewal
let:
  expiry: ${{ ' (' ~ facts.found.expiry ~ ')' if facts.found.expiry else '' }}
steps:
  # Show the remarks about each host.
  - id: left
    for_each: hosts
    hosts: ${{ item }}
    when: facts.found.says != ''
    steps:
      # Name the files that are skipped, and the client certificates that are included.
      - {id: why, do: {note: {text: "${{ host.name }}: ${{ facts.found.says }}"}}}
  - id: each
    phase:
      title: Renew the certificates on ${{ item.name }}${{ ' (restarts etcd)' if facts.found.made is not none else expiry }}
      running: Renewing the certificates on ${{ item.name }}
      done: Renewed the certificates on ${{ item.name }}
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    when: facts.found.due | length > 0 or facts.found.made is not none
    hold: {config.freeze: {at_most: 1h}}
    steps:
      # Replace the files, and verify them with a new connection.
      - id: renew
        when: facts.found.due | length > 0
        do:
          certificates.renew:
            files: ${{ facts.found.due }}
            ca_key: ${{ facts.found.ca_key }}
            ca: ${{ ca }}
            command: ${{ command }}
            valid_for: ${{ valid_for }}
      # Verify that the member is still healthy.
      - id: serves
        when: facts.found.due | length > 0 and host.up
        do: {wait: {}}
        expect: [{member: {is: "${{ host }}", healthy: true}}]
        within: 2m
      # With auto-TLS, etcd generates missing certificates when it starts.
      - id: made_by_etcd
        when: facts.found.made is not none
        steps:
          # Move leadership away, so that clients see no election.
          - id: hand_over
            when: host.voter and host.up
            do: {leader.move: {away_from: "${{ host }}"}}
          # Stop etcd, and start it again afterwards.
          - id: stopped
            hold: {service.stop: {start_again_after: 3m}}
            steps:
              # Move the old certificates aside.
              - {id: aside, do: {file.move_aside: {path: "${{ facts.found.made }}"}}}
          # Wait until the member is healthy, has caught up, and is reachable by its peers.
          - {id: back, when: host.up, include: parts/await-member, with: {host: "${{ host }}"}}
