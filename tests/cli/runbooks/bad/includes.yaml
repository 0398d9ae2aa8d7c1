title: Includes
steps:
  - {id: unknown, include: restrat}
  - {id: missing, include: restart}
  - {id: wrong, include: restart, with: {hots: [a], hosts: etcd-1}}
  - {id: misplaced, include: restart, hosts: etcd-1, guard: [], with: {hosts: [etcd-1]}}
  - {id: group, at_once: 2, with: {x: 1}, steps: [{id: none, at_once: 0, as: x, do: {wait: {}}}]}
