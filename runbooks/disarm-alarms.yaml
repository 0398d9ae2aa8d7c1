title: Disarm ${{ alarms | map('upper') | join(' and ') or 'alarms' }} in ${{ cluster.name }}
description: |
  Disarms alarms whose cause is gone, so that etcd accepts writes again. NOSPACE is disarmed if
  every database is below its quota. CORRUPT is disarmed if all members have the same data.
parameters:
  alarms:
    type: text
    many: true
    default: "cluster.alarms | map('lower') | list or ([] if cluster.has_learners else ['nospace'])"
    help: "nospace or corrupt (default: all active alarms, or nospace on etcd 3.3, which reports none)."
requires:
  - cluster: {quorum: true}
  - below_quota: {needed: "${{ 'nospace' in alarms }}"}
  - content: {equal_on: "${{ inventory.member_hosts if 'corrupt' in alarms else [] }}"}
steps:
  # Say so if no alarm is active.
  - {id: none_raised, when: alarms | length == 0, do: {note: {text: "no member reports an alarm; nothing to do"}}}
  - id: each
    phase:
      title: Disarm the ${{ item | upper }} alarm
      running: Disarming the ${{ item | upper }} alarm
      done: Disarmed the ${{ item | upper }} alarm
    for_each: alarms
    steps:
      # Disarm the alarm on all members.
      - {id: disarm, do: {etcd.alarm_disarm: {alarm: "${{ item }}"}}}
  # Report the result.
  - id: result
    when: alarms | length > 0
    do: {plan.result: {text: "Disarmed ${{ alarms | map('upper') | join(' and ') }}"}}
