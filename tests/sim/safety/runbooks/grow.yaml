title: Grow by ${{ host.name }}, whose configuration is written already
parameters:
  host: {type: host}
requires:
  - cluster: {healthy: true}
  - peers: {between: "${{ cluster.hosts }}", and: "${{ host }}"}
steps:
  - id: joined
    hosts: ${{ host }}
    steps:
      - id: add
        guard: [{quorum: {survives: add, learner: "${{ cluster.has_learners }}"}}]
        do: {member.add: {peer_url: "${{ host.peer_url }}", learner: "${{ cluster.has_learners }}"}}
        within: 1m
      - id: start
        do: {service.start: {enable: true}}
        expect: [{member: {is: "${{ steps.add.id }}", started: true}}]
        within: 2m
      - id: sync
        do: {wait: {}}
        expect: [{member: {is: "${{ steps.add.id }}", healthy: true, caught_up: true}}]
        within: 10m
      - id: promote
        when: cluster.has_learners
        do: {member.promote: {id: "${{ steps.add.id }}"}}
        expect: [{member: {is: "${{ steps.add.id }}", voter: true}}]
        within: 2m
      - id: verify
        do: {wait: {}}
        expect: [{cluster: {healthy: true}}, {members: {agree: true, include: ["${{ steps.add.id }}"]}}]
        within: 2m
