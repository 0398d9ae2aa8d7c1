title: Check that Kubernetes can use the restored objects
description: |
  Refuses the conflicts that `keys.compare` found between Kubernetes objects and the live cluster.
parameters:
  terminating: {type: text, many: true, default: [], help: The terminating namespaces and CRDs in the cluster.}
  in_backup: {type: text, many: true, default: [], help: The terminating namespaces and CRDs in the backup.}
  unused: {type: text, many: true, default: [], help: The encryption keys that no live value uses.}
  taken: {type: text, many: true, default: [], help: The cluster IPs and node ports that other services have.}
requires:
  - terminating: {live: "${{ terminating }}", in_backup: "${{ in_backup }}"}
  - encryption_key: {unused: "${{ unused }}"}
  - service_address: {taken: "${{ taken }}"}
steps: []
