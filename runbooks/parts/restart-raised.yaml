title: Restart etcd on ${{ host.name }} with a raised revision
description: |
  For the only member of a cluster whose WAL had unapplied requests. They may compare revisions, so etcd must apply them before the revision
  is raised. The clean stop keeps every acknowledged write.
parameters:
  host: {type: host, help: The host of the only member.}
  data_dir: {type: text, help: Its data directory.}
  to: {type: number, help: The new revision.}
steps:
  # Stop and fence etcd.
  - {id: stop, hosts: "${{ host }}", allow: [quorum_loss], do: {service.stop: {fence: true}}, within: 2m}
  # Raise the revision in the database.
  - {id: raise, hosts: "${{ host }}", do: {etcd.raise_revision: {data_dir: "${{ data_dir }}", to: "${{ to }}"}}}
  # Start etcd.
  - {id: start, hosts: "${{ host }}", do: {service.start: {unfence: true}}, expect: [{service: {running: true}}], within: 5m}
