title: Shrink by ${{ member.name }}
parameters:
  member: {type: member}
requires:
  - cluster: {quorum: true}
steps:
  - id: hand_over
    when: member.up and not member.learner
    do: {leader.move: {away_from: "${{ member.id }}"}}
  - id: remove
    guard: [{quorum: {survives: remove, of: "${{ member.id }}"}}]
    do: {member.remove: {member: "${{ member.id }}"}}
    expect: [{member: {is: "${{ member.id }}", gone: true}}, {members: {agree: true}}]
    within: 1m
  - id: stop
    when: member.up
    hosts: ${{ member.host }}
    do: {service.stop: {fence: true, disable: true}}
    within: 2m
