title: Actions and conditions
parameters:
  hosts: {type: host, many: true}
steps:
  - {id: typo, hosts: "${{ hosts }}", do: {service.stopp: {}}}
  - {id: condition, do: {member: {is: etcd-1}}}
  - {id: no_hosts, do: {service.stop: {}}}
  - {id: unknown, hosts: "${{ hosts }}", do: {service.stop: {fense: true}}}
  - {id: wrong, hosts: "${{ hosts }}", do: {service.stop: {fence: "yes"}}}
  - {id: missing, do: {leader.move: {}}}
  - {id: wrong_by_expression, hosts: "${{ hosts }}", do: {service.stop: {fence: "${{ cluster.name }}"}}}
  - id: conditions
    hosts: ${{ hosts }}
    do: {wait: {}}
    guard: [{qorum: {survives: stop}}, {quorum: {survives: explode}}, {wait: {}}]
    expect: [{member: {is: "${{ host }}", healthy: maybe}}]
  - {id: whose, do: {wait: {}}, expect: [{service: {running: true}}, {service: {on: etcd-1, running: true}}]}
  - id: whose_too
    do: {wait: {}}
    guard: [{quorum: {survives: stop}}, {quorum: {survives: add}}]
    expect: [{quota: {above: 1}}, {version: {of: ~, at_least: 3.5.0}}]
  - {id: both, hosts: "${{ hosts }}", do: {host.run: {argv: ["true"], script: "${{ cluster.name }}"}}}
