title: Many things wrong with the shape
paramters: {x: {type: host}}
parameters:
  hosts: {type: hots, many: yes}
steps:
  - id: nothing
  - id: both
    do: {wait: {}}
    include: restart
  - id: unknown
    do: {wait: {}}
    withn: 5m
    at_once: two
    within: 5 minutes
    risk: distroy
  - id: two_actions
    do: {wait: {}, note: {text: hello}}
  - id: bare_action
    do: {wait: }
  - do: {wait: {}}
  - id: empty_group
    steps: []
