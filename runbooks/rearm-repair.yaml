title: Re-arm automatic repair of ${{ cluster.name }}
description: |
  The run of `converge --repair --rearm`. It changes nothing in the cluster. Its record on the hosts
  tells every bastion that an operator has seen the repairs which stopped automatic repair.
parameters:
  runs: {type: text, many: true, help: The IDs of the repairs that no longer count.}
steps:
  - id: rearm
    phase:
      title: Record on the hosts that repair may continue
      running: Re-arming automatic repair
      done: Recorded on the hosts that repair may continue
    do: {repair.rearm: {}}
  # Report the result.
  - id: result
    do: {plan.result: {text: "Re-armed automatic repair of ${{ cluster.name }}"}}
