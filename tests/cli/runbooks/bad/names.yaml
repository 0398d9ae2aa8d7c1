title: Restart ${{ hsots }}
parameters:
  hosts: {type: host, many: true}
  cluster: {type: text}
  Upper-Case: {type: text}
  colour: {type: choice}
  word: {type: text, default: debug}
  count: {type: number, default: many}
  pick: {type: host, default: cluster.members}
let:
  hosts: x
  first: "${{ second }}"
  second: "${{ first }}"
steps:
  - {id: Stop-It, hosts: "${{ hosts }}", do: {service.stop: {}}}
  - {id: twice, hosts: "${{ hosts }}", do: {service.stop: {}}}
  - {id: twice, hosts: "${{ hosts }}", do: {service.start: {}}}
