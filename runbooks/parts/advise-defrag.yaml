title: Advise on the defragmentation of ${{ cluster.name }}
description: |
  Says why no member is defragmented, if that is the case.
parameters:
  members: {type: member, many: true, help: The requested members.}
  min_gain: {type: number, help: The percentage of reclaimable space below which a member is skipped.}
  compact: {type: bool, help: The key history is compacted first.}
  recovering: {type: bool, help: An earlier step has saved the key history.}
facts:
  selection:
    do:
      defrag.selection: {members: "${{ members }}", min_gain: "${{ min_gain }}", compact: "${{ compact }}", recovering: "${{ recovering }}"}
steps:
  # Name the members that have too little to reclaim.
  - {id: nothing, when: facts.selection.no_gain != '', do: {note: {text: "${{ facts.selection.no_gain }}"}}}
  # Name the learners that cannot be stopped.
  - {id: only_learners, when: facts.selection.no_access != '', do: {note: {text: "${{ facts.selection.no_access }}"}}}
