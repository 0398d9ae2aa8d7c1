title: Set up TLS on ${{ host.name }}
description: |
  Gives a host with `https://` URLs but without TLS settings those of a member, its CAs, and new certificates. Existing
  certificates and keys are used, never overwritten. A host that has TLS settings keeps them.
  In a restore, missing files come from the backup, and so do the settings if no host has any.
parameters:
  host: {type: host, help: The host that is about to become a member.}
  like: {type: host, default: none, help: "The host whose settings to copy, for when no member responds."}
  backup: {type: text, default: none, help: The backup that the plan restores.}
facts:
  tls: {hosts: "${{ host }}", do: {tls.inherit: {like: "${{ like }}", backup: "${{ backup }}"}}}
briefing: facts.tls
requires:
  - tls_available: {of: "${{ [host.name] if facts.tls.needed else [] }}", like: "${{ like }}", backup: "${{ backup }}"}
steps:
  - id: tls
    when: facts.tls.set | length + facts.tls.put_back | length > 0
    phase:
      title: Set up TLS on ${{ host.name }}
      running: Setting up TLS on ${{ host.name }}
      done: Set up TLS on ${{ host.name }}
    hosts: ${{ host }}
    steps:
      # Put back each missing directory and file that the backup has.
      - id: saved
        for_each: facts.tls.put_back | list
        steps:
          # Create it with its owner, mode and attributes.
          - id: put_back
            do:
              file.put_back:
                backup: ${{ backup }}
                entry: ${{ facts.tls.put_back[item].entry }}
                path: ${{ facts.tls.put_back[item].path }}
                is_directory: ${{ facts.tls.put_back[item].is_directory }}

      # Write each CA file that the host lacks.
      - id: ca
        for_each: facts.tls.bundles | list
        steps:
          # Write this CA file.
          - id: write
            do:
              file.write:
                path: ${{ facts.tls.bundles[item].path }}
                content: ${{ facts.tls.bundles[item].content }}
                keep_existing: true

      # Issue each certificate that the host lacks.
      - id: certificates
        for_each: facts.tls.certificates | list
        steps:
          # Create the key on the host, and sign its certificate.
          - id: make
            do:
              certificates.make:
                ca: ${{ facts.tls.certificates[item].ca }}
                ca_key: ${{ facts.tls.certificates[item].ca_key }}
                files: ${{ facts.tls.certificates[item].files }}
                valid_for: 8760h

      # Write the settings last, so that a host that has them also has the files.
      - {id: settings, when: facts.tls.set | length > 0, do: {etcd.configure: {settings: "${{ facts.tls.set }}"}}}

      - id: verify
        title: Verify the certificates
        when: facts.tls.put_back | length > 0
        do: {wait: {}}
        expect: [{certificates: {}}]
        within: 10s
