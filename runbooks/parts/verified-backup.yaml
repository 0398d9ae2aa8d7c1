title: Check backup ${{ backup.name }}
description: Refuses a backup that is corrupt or was never verified.
parameters:
  backup: {type: backup, help: The backup to check.}
requires:
  - backup: {is: "${{ backup }}", verified: true}
steps: []
