title: Bring ${{ backup.nam }} back
parameters:
  backup: {type: backup, default: backups.newest_verifid}
  hosts: {type: host, many: true, default: inventory.hosts}
let:
  late: "${{ steps.stop.data_dir }}"
  beside: "${{ host.data_dir }}.new"
facts:
  unit: {hosts: "${{ hosts }}", do: {service.inspect: {}}}
  changes: {hosts: "${{ hosts }}", do: {service.stop: {}}}
requires:
  - service: {on: "${{ host }}", running: true}
steps:
  - {id: too_early, do: {note: {text: "${{ steps.stop.data_dir }}"}}}
  - id: stop
    hosts: ${{ hosts }}
    do: {service.stop: {}}
    expect: [{member: {is: "${{ steps.stop.data_dri }}"}}]
  - {id: not_late, hosts: "${{ steps.stop.data_dir }}", do: {wait: {}}}
  - {id: no_host, do: {note: {text: "${{ beside }}"}}}
  - {id: mixed, do: {wait: {}}, expect: [{member: {is: "${{ steps.stop.data_dir | upper }}"}}]}
  - {id: late_name, do: {note: {text: "${{ late }}"}}}
  - {id: syntax, do: {note: {text: "Size ${{ backup.size * }}"}}}
  - {id: unclosed, do: {note: {text: "Size ${{ backup.size"}}}
  - {id: list_in_text, do: {note: {text: "On ${{ hosts }}"}}}
  - {id: members_as_hosts, hosts: "${{ cluster.members }}", do: {service.stop: {}}}
  - {id: when_list, when: cluster.learners, do: {wait: {}}}
  - {id: when_braces, when: "${{ cluster.has_learners }}", do: {wait: {}}}
  - {id: wrong_filter, when: cluster.members | lenght > 2, do: {wait: {}}}
  - id: loop
    for_each: cluster.name
    steps: [{id: inner, do: {wait: {}}}]
  - id: sorted
    for_each: hosts | sort(attribute='leeds, name')
    as: one
    steps:
      - {id: in_loop, hosts: "${{ one }}", do: {service.inspect: {}}}
      - {id: group_output, do: {note: {text: "${{ steps.loop.x }}"}}}
  - {id: after_loop, do: {wait: {}}, expect: [{member: {is: "${{ steps.in_loop.version }}"}}]}
