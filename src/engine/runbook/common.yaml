# The actions and conditions that custom runbooks usually need, in the order of the reference.
# Each paragraph is the example for the name in its comment. The tests check and plan them.

# host.run
- id: update
  hosts: ${{ cluster.hosts }}
  do: {host.run: {script: apt-get update, affects: none, repeatable: true}}

# local.run
- id: log
  do:
    local.run:
      script: logger "etcdops run $RUN has started"
      env: {RUN: "${{ run.id }}"}

# leader.move
- {id: move_leader, do: {leader.move: {away_from: etcd-1, to: etcd-2}}}

# service.restart
- {id: move_leader, do: {leader.move: {away_from: etcd-2}}}
- id: restart
  hosts: etcd-2
  do: {service.restart: {}}
  expect: [{member: {is: etcd-2, healthy: true, caught_up: true}}]
  within: 5m

# service.stop
- {id: move_leader, do: {leader.move: {away_from: etcd-2}}}
- id: stopped
  hosts: etcd-2
  hold: {service.stop: {start_again_after: 30m}}
  steps:
    - {id: trim, do: {host.run: {argv: [fstrim, --all]}}}

# service.start
- {id: start, hosts: etcd-2, do: {service.start: {}}}

# service.inspect
- {id: inspect, hosts: etcd-2, do: {service.inspect: {}}}

# service.override
- id: override
  hosts: etcd-2
  do:
    service.override:
      {name: metrics, settings: {metrics: extensive}, lease: 1h}

# host.reboot
- {id: move_leader, do: {leader.move: {away_from: etcd-2}}}
- {id: reboot, hosts: etcd-2, do: {host.reboot: {}}}
- {id: rejoin, include: parts/await-member, with: {host: etcd-2}}

# config.freeze
- id: frozen
  hosts: ${{ cluster.hosts }}
  hold: {config.freeze: {at_most: 1h}}
  steps:
    - {id: restart, include: restart, with: {hosts: [etcd-2]}}

# clients.stop
- id: quiet
  hold: {clients.stop: {}}
  steps:
    - {id: backup, include: backup}

# backup.take
- {id: take, do: {backup.take: {purpose: before-maintenance}}}

# backup.verify
- {id: take, do: {backup.take: {}}}
- {id: verify, do: {backup.verify: {backup: "${{ steps.take.name }}"}}}

# file.write
- id: notice
  hosts: ${{ cluster.hosts }}
  do: {file.write: {path: /etc/motd, content: etcd maintenance}}

# http.request
- id: notify
  do:
    http.request:
      url: https://chat.example.org/hooks/etcd
      method: POST
      body: Maintenance of ${{ cluster.name }} has started
      cluster_tls: false

# wait
- id: settle
  do: {wait: {}}
  expect: [{cluster: {healthy: true}}]
  within: 2m

# note
- {id: version, do: {note: {text: "Running etcd ${{ cluster.version }}"}}}

# confirm
- {id: ticket, do: {confirm: {question: "Is the change approved?"}}}

# pause
- {id: cable, do: {pause: {instruction: Move the cable to the new switch.}}}

# plan.warn
- {id: warn, do: {plan.warn: {text: Watches reconnect during the run.}}}

# plan.impact
- {id: impact, do: {plan.impact: {downtime: a few seconds}}}

# plan.result
- {id: result, do: {plan.result: {text: Patched all hosts}}}

# plan.next_step
- id: later
  do: {plan.next_step: {text: Take a backup, command: etcdops backup}}

# cluster
- id: check
  do: {wait: {}}
  expect:
    - cluster: {healthy: true}
  within: 1m

# health
- id: check
  do: {wait: {}}
  expect:
    - health: {}
  within: 1m

# member
- id: check
  do: {wait: {}}
  expect:
    - member: {is: etcd-2, healthy: true, caught_up: true}
  within: 1m

# members
- id: check
  do: {wait: {}}
  expect:
    - members: {voters: 3}
  within: 1m

# quorum
- id: check
  do: {wait: {}}
  expect:
    - quorum: {survives: stop, of: etcd-2}
  within: 1m

# service
- id: check
  do: {wait: {}}
  expect:
    - service: {on: etcd-2, running: true}
  within: 1m

# disk
- id: check
  do: {wait: {}}
  expect:
    - disk: {of: "${{ cluster.hosts }}", free: 1GiB}
  within: 1m

# clock
- id: check
  do: {wait: {}}
  expect:
    - clock: {of: "${{ cluster.hosts }}", within: 5s}
  within: 1m

# command
- id: check
  do: {wait: {}}
  expect:
    - command: {on: etcd-2, argv: [systemctl, is-active, chrony]}
  within: 1m

# http
- id: check
  do: {wait: {}}
  expect:
    - http: {url: "https://lb.example.org/healthz", cluster_tls: false}
  within: 1m
