title: Create the cluster ${{ cluster.name }} on ${{ hosts | names | join(', ') }}
description: |
  Bootstraps an empty cluster with the etcd that is installed on the hosts. An etcd that a package
  has already started is stopped, and its data directory is renamed, never deleted. A host with
  client data is refused. At the end, `initial-cluster-state` is set to `existing`, so that a member
  that loses its disk cannot bootstrap a new cluster.
parameters:
  hosts: {type: host, many: true, default: inventory.hosts, help: The hosts of the new members.}
  domain: {type: text, default: none, help: "Discover the members from the SRV records of this domain."}
  domain_name: {type: text, default: none, help: The name of the cluster within the domain.}
  ca:
    type: text
    default: none
    help: "The CA that issues the hosts' certificates, as PEM. Without it, no certificates are issued."
  ca_key: {type: text, default: none, help: "The CA's private key, as a local file or HOST:FILE."}
  valid_for: {type: duration, default: 8760h, help: How long the certificates are valid.}
facts:
  etcd: {hosts: "${{ hosts }}", do: {service.inspect: {by_unit: true}}}
  copies: {hosts: "${{ hosts }}", do: {etcd.survey: {}}}
let:
  begins: ${{ hosts | map(attribute='as_member') | sort | join(',') }}
  filled: ${{ facts.etcd.all | rejectattr('data_dir_empty') | map(attribute='host') | list }}
  found_by: "${{ {'discovery-srv': domain, 'discovery-srv-name': domain_name} if domain_name else {'discovery-srv': domain} if domain else {} }}"
  running: ${{ facts.etcd.all | selectattr('active') | map(attribute='host') | list }}
  begun: ${{ (running + filled) | unique | sort }}
requires:
  - unused: {found: "${{ facts.copies.all }}"}
  - configurable: {of: "${{ hosts }}", begins: "${{ begins }}", urls_of_inventory: true, settings: "${{ found_by }}"}
  - dns:
      seen_from: ${{ hosts }}
      domain: ${{ domain }}
      name: ${{ domain_name }}
      peer_urls: ${{ hosts | map(attribute='peer_url') | list }}
      versions: ${{ facts.etcd.all | map(attribute='version') | list }}
  - clock: {of: "${{ hosts }}", within: 60s}
  - certificates: {of: "${{ hosts }}", needed: "${{ ca is none }}"}
steps:
  # Warn if a package has already started etcd.
  - id: there
    when: begun | length > 0
    do:
      plan.warn:
        text: >-
          etcd was already started on ${{ begun | join(', ') }} but has no client data. It is stopped, and its
          data directory is renamed.

  # Bootstrap the cluster, while configuration management is paused on its hosts.
  - id: founded
    hosts: ${{ hosts }}
    hold: {config.freeze: {at_most: 1h}}
    steps:
      - id: stop
        phase: &clear
          title: Stop the existing etcd and rename its data directory
          running: Stopping the existing etcd
          done: Stopped the existing etcd
        when: running | length > 0
        hosts: ${{ running }}
        allow: [quorum_loss]
        do: {service.stop: {}}

      # Rename the data directory that the existing etcd has created.
      - id: aside
        phase: *clear
        when: filled | length > 0
        hosts: ${{ filled }}
        do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}

      - id: configure
        phase:
          title: Configure etcd
          running: Configuring etcd
          done: Configured etcd
        do:
          etcd.configure:
            initial_cluster: ${{ begins }}
            state: new
            name: ${{ host.name }}
            token: etcdops-${{ run.id }}
            urls_of_inventory: true
            settings: ${{ found_by }}

      - id: tls
        phase:
          title: Issue certificates
          running: Issuing certificates
          done: Issued certificates
        when: ca is not none
        steps:
          # Require TLS with client certificates on both ports.
          - id: settings
            do:
              etcd.configure:
                settings:
                  cert-file: /etc/etcd/pki/server.crt
                  key-file: /etc/etcd/pki/server.key
                  trusted-ca-file: /etc/etcd/pki/ca.crt
                  client-cert-auth: "true"
                  peer-cert-file: /etc/etcd/pki/server.crt
                  peer-key-file: /etc/etcd/pki/server.key
                  peer-trusted-ca-file: /etc/etcd/pki/ca.crt
                  peer-client-cert-auth: "true"

          # Issue a certificate on each host.
          - {id: certificates, do: {certificates.make: {ca: "${{ ca }}", ca_key: "${{ ca_key }}", valid_for: "${{ valid_for }}"}}}

      - id: start
        phase:
          title: Start etcd and wait for a leader
          running: Starting etcd
          done: Started etcd
        do: {service.start: {enable: true}}
        within: 2m

      # Wait for the first leader.
      - id: serves
        do: {wait: {}}
        expect: [{cluster: {quorum: true, leader: true}}]
        within: 2m

      - id: settled
        title: Set initial-cluster-state to existing
        do: {etcd.configure: {state: existing}}

  - id: verify
    phase:
      title: Verify that all members are healthy
      running: Verifying that all members are healthy
      done: Verified that all members are healthy
    do: {wait: {}}
    expect: [{cluster: {healthy: true}}]
    within: 2m

  # Report the result.
  - id: result
    do: {plan.result: {text: "Created ${{ cluster.name }}"}}

  # Suggest the first backup.
  - id: first_backup
    do: {plan.next_step: {text: "Take a first backup", command: "etcdops backup"}}
