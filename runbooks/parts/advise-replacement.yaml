title: Advise on the replacement of ${{ name }}
description: |
  Warns if the member may not need to be replaced, and lists what to update if its address changes.
parameters:
  member: {type: member, gone: true, help: The member to replace.}
  host: {type: host, help: The host for the new member.}
  name: {type: text, help: The name of the member in messages.}
  corrupt: {type: bool, help: The member's data may differ from that of the others.}
steps:
  - id: stopped
    when: member.is_member and not member.up and not is_running and has_data and not has_crashed
    do:
      plan.warn:
        text: >-
          etcd on ${{ member.host }} is stopped but still has its data. A replacement copies the whole database.
          It may be enough to run: etcdops start ${{ member.host }}
  - id: alive
    when: member.is_member and member.up and not corrupt
    do: {plan.warn: {text: "${{ name }} is healthy and may not need to be replaced."}}
  - id: running
    when: member.is_member and not member.up and is_running
    do:
      plan.warn:
        text: >-
          ${{ name }} may still be alive. It does not respond as healthy from here, but etcd is running on
          ${{ member.host }}.
  - id: clients
    when: moves and old_address != ''
    do:
      plan.next_step:
        text: "Point clients and load balancers at ${{ new_address }} instead of ${{ old_address }}."
  - id: new_clients
    when: moves and old_address == ''
    do: {plan.next_step: {text: "Add ${{ new_address }} to the endpoints of clients and load balancers."}}
  - id: managed
    when: moves
    do:
      plan.next_step:
        text: "Replace ${{ member.host or name }} with ${{ host.name }} in configuration management before its next run."
facts:
  # Also ask the host, because a firewall may block only this machine from the client port.
  old:
    hosts: "${{ [member.host] if member.host is not none else [] }}"
    unreachable: skip
    do: {service.inspect: {}}
let:
  is_running: ${{ facts.old.all | selectattr('active') | rejectattr('restart_loop') | list | length > 0 }}
  has_crashed: ${{ (facts.old.all | selectattr('failed') | list + facts.old.all | selectattr('restart_loop') | list) | length > 0 }}
  # The ID is in the WAL. A failed start leaves only a database.
  has_data: ${{ facts.old.all | selectattr('member_id', 'eq', member.id) | list | length > 0 }}
  old_address: ${{ member.client_urls | join(', ') | replace('https://', '') | replace('http://', '') if not member.learner else '' }}
  new_address: ${{ (host.client_url or host.name) | replace('https://', '') | replace('http://', '') }}
  moves: ${{ host.name != member.host }}
