title: Advise on the defragmentation of ${{ cluster.name }}
description: |
  Names the members that are skipped, and warns about the effects of compaction and defragmentation.
parameters:
  members: {type: member, many: true, help: The requested members.}
  min_gain: {type: number, help: The percentage of reclaimable space below which a member is skipped.}
  compact: {type: bool, help: The key history is compacted first.}
  recovering: {type: bool, help: An earlier step has saved the key history.}
  selected: {type: member, many: true, default: [], help: Ignored. Older copies of `defrag` pass it.}
  measured: {type: text, many: true, default: [], help: Ignored. Older copies of `defrag` pass it.}
  stoppable: {type: text, many: true, default: [], help: Ignored. Older copies of `defrag` pass it.}
facts:
  selection:
    do:
      defrag.selection: {members: "${{ members }}", min_gain: "${{ min_gain }}", compact: "${{ compact }}", recovering: "${{ recovering }}"}
# Older copies of `defrag` have no briefing. A plan shows a repeated text only once.
briefing: facts.selection
steps:
  # Name the members that have too little to reclaim.
  - {id: nothing, when: facts.selection.no_gain != '', do: {note: {text: "${{ facts.selection.no_gain }}"}}}
  # Name the learners that cannot be stopped.
  - {id: only_learners, when: facts.selection.no_access != '', do: {note: {text: "${{ facts.selection.no_access }}"}}}
