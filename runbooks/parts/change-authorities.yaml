title: Change the certificate authorities that ${{ cluster.name }} trusts
description: |
  etcd reads the authorities when it starts: one member at a time is restarted, the leader last. Then follow the hosts without a member that have
  a certificate.
parameters:
  add: {type: text, default: none, help: "An authority to trust as well, as PEM."}
  drop_unused: {type: bool, default: false, help: Stop trusting those that have issued no certificate in use.}
  clients: {type: text, many: true, default: "[]", help: "Certificates of clients, as PEM, whose authorities stay trusted."}
facts:
  trust:
    hosts: ${{ cluster.hosts }}
    do: {authorities.inspect: {add: "${{ add }}", drop_unused: "${{ drop_unused }}", clients: "${{ clients }}"}}
  spares:
    hosts: ${{ inventory.spare_hosts }}
    unreachable: skip
    do: {authorities.inspect: {add: "${{ add }}", drop_unused: "${{ drop_unused }}", clients: "${{ clients }}", spare: true}}
steps:
  - id: each
    for_each: cluster.hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    when: facts.trust.changed
    hold: {config.freeze: {at_most: 1h}}
    steps:
      - {id: write, do: {authorities.trust: {files: "${{ facts.trust.changes }}"}}}
      - {id: restart, include: restart, with: {hosts: ["${{ host }}"]}}
  - id: spares
    for_each: facts.spares.all | selectattr('changed') | map(attribute='host') | list
    hosts: ${{ item }}
    hold: {config.freeze: {at_most: 1h}}
    steps:
      - {id: write_there, do: {authorities.trust: {files: "${{ facts.spares.changes }}"}}}
