title: Give ${{ host.name }} the settings of ${{ cluster.name }}
description: |
  Copies the settings of a member that has kept its configuration. If there is none, the host gets those in the backup's
  description that it does not set itself.
parameters:
  host: {type: host, help: The host that is about to be restored.}
  restore: {type: object, help: The output of `recovery.from_backup`.}
  size: {type: number, help: The size in bytes that the quota must exceed.}
facts:
  settings:
    hosts: ${{ host }}
    do: {settings.inherit: {like: "${{ restore.like }}", backup: "${{ restore.settings_backup }}", size: "${{ size }}"}}
briefing: facts.settings
requires:
  - quota: {of: ["${{ host }}"], above: "${{ size }}", planned: "${{ facts.settings.quota }}"}
steps:
  - id: write
    title: Write the cluster's settings
    when: facts.settings.set | length + facts.settings.unset | length > 0
    hosts: ${{ host }}
    do: {etcd.configure: {settings: "${{ facts.settings.set }}", unset: "${{ facts.settings.unset }}"}}
