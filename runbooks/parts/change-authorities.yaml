title: Change the CAs that ${{ cluster.name }} trusts
description: |
  etcd reads CAs only at startup, so members are restarted one at a time, the leader last. Spare
  hosts that have certificates are updated afterwards.
parameters:
  add: {type: text, default: none, help: "An additional CA to trust, as PEM."}
  drop_unused: {type: bool, default: false, help: Stop trusting CAs that issued none of the certificates in use.}
  clients: {type: text, many: true, default: "[]", help: "Client certificates, as PEM, whose CAs stay trusted."}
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
    phase:
      title: Update the trusted CAs on ${{ item.name }} and restart etcd
      running: Updating the trusted CAs on ${{ item.name }}
      done: Updated the trusted CAs on ${{ item.name }}
    for_each: cluster.hosts | sort(attribute='leads, name')
    hosts: ${{ item }}
    when: facts.trust.changed
    hold: {config.freeze: {at_most: 1h}}
    steps:
      # Write the new CA bundles.
      - {id: write, do: {authorities.trust: {files: "${{ facts.trust.changes }}"}}}
      # Restart etcd, so that it reads them.
      - {id: restart, include: restart, with: {hosts: ["${{ host }}"]}}
  - id: spares
    phase:
      title: Update the trusted CAs on the spare hosts
      running: Updating the trusted CAs on the spare hosts
      done: Updated the trusted CAs on the spare hosts
    for_each: facts.spares.all | selectattr('changed') | map(attribute='host') | list
    hosts: ${{ item }}
    hold: {config.freeze: {at_most: 1h}}
    steps:
      # Write the new CA bundles. No etcd runs here.
      - {id: write_there, do: {authorities.trust: {files: "${{ facts.spares.changes }}"}}}
