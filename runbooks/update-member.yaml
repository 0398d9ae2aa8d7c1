title: Change the peer URL of ${{ member.name }} to ${{ peer_url }}
description: |
  Changes the peer URL of a member without downtime. The member is restarted to listen on both URLs,
  the member list is updated, and a second restart drops the old URL. Leadership is moved away
  before each restart. A member that already listens on both URLs is not restarted. The new URL must
  resolve to the member's host and be covered by its peer certificate.
parameters:
  member: {type: member, help: The member whose peer URL changes.}
  peer_url: {type: url, help: "The new peer URL, such as https://etcd-1:2380."}
  take_backup: {type: bool, default: true, help: Take and verify a backup first.}
facts:
  listen: {hosts: "${{ member.host }}", do: {service.listen: {peer_url: "${{ peer_url }}"}}}
let:
  same: ${{ member.peer_urls == [peer_url] }}
  writes: ${{ facts.listen.changes and not same }}
  # Otherwise the settings stay, and etcd must start with them.
  settled: ${{ [] if same or writes else [member.host] }}
  # If the URL does not change, there is no connection to verify.
  hosts: "${{ [] if same else cluster.members | rejectattr('id', 'eq', member.id) | selectattr('host') | map(attribute='host') | list }}"
  urls: "${{ [] if same else cluster.members | rejectattr('id', 'eq', member.id) | selectattr('host') | map(attribute='peer_urls') | list }}"
  strangers: "${{ [] if same else cluster.members | rejectattr('id', 'eq', member.id) | rejectattr('host') | map(attribute='peer_urls') | list }}"
requires:
  - cluster: {healthy: true}
  - member: {is: "${{ member.id }}", voter: true}
  - members: {no_peer_url: "${{ none if same else peer_url }}"}
  - next_start: {on: "${{ settled }}"}
  - configurable: {of: "${{ [member.host] if writes else [] }}", settings: {listen-peer-urls: "${{ facts.listen.both }}"}}
  # Where etcd does not listen yet, a throw-away listener with its certificate does.
  - peers:
      between: ${{ hosts }}
      urls: ${{ urls }}
      strangers: ${{ strangers }}
      and: ${{ member.host }}
      at: ${{ peer_url }}
      tls: ${{ peer_url is startingwith('https:') }}
steps:
  # Say so if the member already has the URL.
  - id: so_already
    when: same
    do: {note: {text: "${{ member.name }} already has the peer URL ${{ peer_url }}; nothing to do"}}

  # Otherwise change it.
  - id: change
    when: not same
    steps:
      - id: backup
        phase: {title: Back up the cluster, running: Backing up the cluster, done: Backed up the cluster}
        when: take_backup
        include: backup
        with: {copies: false, purpose: "before-update-${{ member.name }}"}

      # Switch to the new URL, while configuration management is paused on the host.
      - id: move
        hosts: ${{ member.host }}
        hold: {config.freeze: {at_most: 4h}}
        steps:
          - id: listen_on_both
            phase:
              title: Restart ${{ member.name }} to listen on both URLs
              running: Restarting ${{ member.name }} to listen on both URLs
              done: Restarted ${{ member.name }} to listen on both URLs
            when: facts.listen.changes
            steps:
              # Add the new URL to the listeners.
              - {id: write, do: {etcd.configure: {settings: {listen-peer-urls: "${{ facts.listen.both }}"}}}}

              # Move leadership away, restart etcd, and wait until it has caught up.
              - {id: restart, include: restart, with: {hosts: ["${{ member.host }}"]}}

              # Verify that etcd listens on both URLs.
              - id: in_effect
                do: {wait: {}}
                expect: [{service: {on: "${{ member.host }}", running: true, runs_with: {listen-peer-urls: "${{ facts.listen.both }}"}}}]
                within: 1m

          - id: update
            phase:
              title: Update the member list
              running: Updating the member list
              done: Updated the member list
            # Again, now that etcd itself listens there.
            guard:
              - peers:
                  between: ${{ hosts }}
                  urls: ${{ urls }}
                  strangers: ${{ strangers }}
                  and: ${{ member.host }}
                  at: ${{ peer_url }}
                  tls: ${{ peer_url is startingwith('https:') }}
            do: {member.update: {member: "${{ member.id }}", peer_url: "${{ peer_url }}"}}
            expect: [{cluster: {healthy: true}}, {members: {agree: true}}]
            within: 1m

          - id: listen_on_new
            phase:
              title: Restart ${{ member.name }} to listen only on the new URL
              running: Restarting ${{ member.name }} to listen only on the new URL
              done: Restarted ${{ member.name }} to listen only on the new URL
            when: facts.listen.changes
            steps:
              # Drop the old URL from the listeners.
              - {id: write_new, do: {etcd.configure: {settings: {listen-peer-urls: "${{ facts.listen.after }}"}}}}

              # Restart etcd as above.
              - {id: restart_again, include: restart, with: {hosts: ["${{ member.host }}"]}}

              # Verify that etcd no longer listens on the old URL.
              - id: new_in_effect
                do: {wait: {}}
                expect: [{service: {on: "${{ member.host }}", running: true, runs_with: {listen-peer-urls: "${{ facts.listen.after }}"}}}]
                within: 1m

      # Show the URLs that were added and removed.
      - {id: tell, do: {members.tell: {}}}

      # Report the result.
      - id: result
        do: {plan.result: {text: "Changed the peer URL of ${{ member.name }}"}}

      # Name the other places that still have the old URL.
      - id: elsewhere
        do:
          plan.next_step:
            text: >-
              Use ${{ peer_url }} for ${{ member.name }} in firewall rules, DNS records and configuration
              management.
