title: Disarm ${{ alarms | map('upper') | join(' and ') or 'alarms' }} in ${{ cluster.name }}
description: |
  Takes back alarms whose cause is gone, after a question: NOSPACE if every database has room below its quota, CORRUPT if all members hold the same
  data. etcd accepts writes again then.
parameters:
  alarms:
    type: text
    many: true
    default: "cluster.alarms | map('lower') | list or ([] if cluster.has_learners else ['nospace'])"
    help: "nospace, corrupt; default all that members report, and nospace with etcd 3.3, which reports none."
requires:
  - cluster: {quorum: true}
  - below_quota: {needed: "${{ 'nospace' in alarms }}"}
  - content: {equal_on: "${{ inventory.member_hosts if 'corrupt' in alarms else [] }}"}
steps:
  - {id: none_raised, when: alarms | length == 0, do: {note: {text: "no member reports an alarm; nothing to do"}}}
  - {id: asked, when: alarms | length > 0, do: {confirm: {question: "Disarm ${{ alarms | map('upper') | join(' and ') }}?"}}}
  - id: each
    for_each: alarms
    steps:
      - {id: disarm, do: {etcd.alarm_disarm: {alarm: "${{ item }}"}}}
