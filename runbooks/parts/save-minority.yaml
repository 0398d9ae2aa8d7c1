title: Back up ${{ member.name }} if its data differs from the majority
description: |
  Two members that have lost their data also form a majority. A running member whose data differs is therefore backed up before it is removed.
  So is a voter that cannot be compared while the data is in doubt.
parameters:
  member: {type: member, gone: true, help: The member that is removed.}
  take_backup: {type: bool, default: true, help: Take the backup. Otherwise the plan only declares the loss.}
facts:
  data: {do: {members.compare: {member: "${{ member.id if member.is_member else none }}"}}}
let:
  # Only voters are compared.
  differs: ${{ member.is_member and member.up and not member.learner and facts.data.agreement in ['minority', 'unknown'] }}
  is_certain: ${{ facts.data.agreement == 'minority' }}
steps:
  # Declare the loss.
  - id: impact
    when: differs
    do:
      plan.impact:
        data_loss: "${{ '' if is_certain else 'any ' }}keys that only ${{ member.name }} has${{ ' (it is backed up first)' if take_backup else '' }}"

  - id: save
    when: differs and take_backup
    phase:
      title: Back up ${{ member.name }}, whose data ${{ 'differs' if is_certain else 'could not be compared' }}
      running: Backing up ${{ member.name }}
      done: Backed up ${{ member.name }}
    steps:
      # Take a snapshot from the member itself.
      - id: take
        do: {backup.take: {member: "${{ member.id }}", purpose: "minority-${{ member.host or member.id }}"}}
        if_stuck: If the database of this member is damaged, abandon the run and repeat the command with --no-backup.

      # Verify that snapshot.
      - {id: verify, do: {backup.verify: {backup: "${{ steps.take.name }}"}}, timeout: 1h}
