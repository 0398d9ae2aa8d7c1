title: Renew the certificates of etcd on ${{ hosts | map(attribute='name') | join(', ') }}
description: |
  One host at a time, each proved by new connections before the next one; if etcd does not show a new certificate, the old one is put back.
  Names, private key and usage stay. etcd reads its certificates for each connection, so nothing is restarted, except where etcd makes its own
  certificates (auto-TLS): it does so when it starts.
parameters:
  hosts: {type: host, many: true, default: inventory.member_hosts, help: The hosts whose certificates are renewed.}
  ca_key:
    type: text
    default: none
    help: >-
      The private key of the certificate authority: a file of this machine, or HOST:FILE. Default: on each host, next to the authority that
      etcd trusts.
  ca: {type: text, default: none, help: "Another authority that issues them, as PEM."}
  command: {type: text, default: none, help: "A shell command on each host that replaces the files, instead of the key."}
  valid_for: {type: duration, default: 8760h, help: For how long the new certificates are valid.}
  ending_in: {type: duration, default: none, help: Only certificates that end within this time.}
facts:
  found:
    hosts: ${{ hosts }}
    do:
      certificates.inspect:
        ca_key: "${{ ca_key }}"
        ca: "${{ ca }}"
        by_command: "${{ command is not none }}"
        ending_in: "${{ ending_in }}"
        valid_for: "${{ valid_for }}"
let:
  short: ${{ facts.found.all | selectattr('short') | map(attribute='short') | unique | join('; ') }}
steps:
  - {id: short, when: short != '', do: {note: {text: "${{ short }}"}}}
  - id: left
    for_each: hosts
    hosts: ${{ item }}
    when: facts.found.says != ''
    steps:
      - {id: why, do: {note: {text: "${{ host.name }}: ${{ facts.found.says }}"}}}
  - id: each
    for_each: hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    when: facts.found.due | length > 0 or facts.found.made is not none
    hold: {config.freeze: {at_most: 1h}}
    steps:
      - id: renew
        when: facts.found.due | length > 0
        do:
          certificates.renew:
            files: ${{ facts.found.due }}
            ca_key: ${{ facts.found.ca_key }}
            ca: ${{ ca }}
            command: ${{ command }}
            valid_for: ${{ valid_for }}
      - id: serves
        when: facts.found.due | length > 0 and host.up
        do: {wait: {}}
        expect: [{member: {is: "${{ host }}", healthy: true}}]
        within: 2m
      - id: made_by_etcd
        when: facts.found.made is not none
        steps:
          - id: hand_over
            when: host.voter and host.up
            do: {leader.move: {away_from: "${{ host }}"}}
          - id: stopped
            hold: {service.stop: {start_again_after: 3m}}
            steps:
              - {id: aside, do: {file.move_aside: {path: "${{ facts.found.made }}"}}}
          - id: back
            when: host.up
            do: {wait: {}}
            expect: [{member: {is: "${{ host }}", healthy: true, caught_up: true}}]
            within: 15m
