title: Advise on the replacement of ${{ name }}
description: |
  Warns if the member may not need to be replaced, and lists what to update if its address changes.
parameters:
  member: {type: member, gone: true, help: The member to replace.}
  host: {type: host, help: The host for the new member.}
  name: {type: text, help: The name of the member in messages.}
  corrupt: {type: bool, help: The member's data may differ from that of the others.}
facts:
  advice:
    do:
      member.advice:
        member:
          is_member: ${{ member.is_member }}
          id: ${{ member.id }}
          name: ${{ member.name }}
          host: ${{ member.host }}
          up: ${{ member.up }}
          learner: ${{ member.learner }}
          peer_urls: ${{ member.peer_urls }}
          client_urls: ${{ member.client_urls }}
        name: ${{ name }}
        corrupt: ${{ corrupt }}
        host: ${{ host }}
        client_url: ${{ host.client_url }}
briefing: facts.advice
steps: []
