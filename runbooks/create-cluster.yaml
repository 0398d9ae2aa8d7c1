title: Create the cluster ${{ cluster.name }} on ${{ hosts | map(attribute='name') | join(', ') }}
description: |
  A new cluster without data, of the etcd that is installed on these hosts. What a package has already started there is stopped, and its data is
  renamed, never deleted; a host with data of clients is refused. At the end `initial-cluster-state` is `existing`, so that a member that loses its
  disk does not found a cluster of its own.
parameters:
  hosts: {type: host, many: true, default: inventory.hosts, help: The members.}
  domain: {type: text, default: none, help: "The domain whose SRV records name the members, instead of a list in etcd's settings."}
  domain_name: {type: text, default: none, help: The name of the cluster within the domain.}
  ca:
    type: text
    default: none
    help: "The authority that issues certificates for the hosts, as PEM; none: they have theirs, or need none."
  ca_key: {type: text, default: none, help: "Its private key: a file of this machine, or HOST:FILE."}
  valid_for: {type: duration, default: 8760h, help: For how long the certificates are valid.}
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
  - id: there
    when: begun | length > 0
    do:
      confirm:
        question: >-
          etcd has already been started on ${{ begun | join(', ') }}, as packages do, and has no data of clients. Stop it, rename its data
          directory, and begin a new cluster?
  - id: founded
    hosts: ${{ hosts }}
    hold: {config.freeze: {at_most: 1h}}
    steps:
      - id: stop
        when: running | length > 0
        hosts: ${{ running }}
        allow: [quorum_loss]
        do: {service.stop: {}}
      - id: aside
        when: filled | length > 0
        hosts: ${{ filled }}
        do: {file.move_aside: {path: "${{ facts.etcd.data_dir }}"}}
      - id: configure
        do:
          etcd.configure:
            initial_cluster: ${{ begins }}
            state: new
            name: ${{ host.name }}
            token: etcdops-${{ run.id }}
            urls_of_inventory: true
            settings: ${{ found_by }}
      - id: tls
        when: ca is not none
        steps:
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
          - {id: certificates, do: {certificates.make: {ca: "${{ ca }}", ca_key: "${{ ca_key }}", valid_for: "${{ valid_for }}"}}}
      - {id: start, do: {service.start: {enable: true}}, within: 2m}
      - id: serves
        do: {wait: {}}
        expect: [{cluster: {quorum: true, leader: true}}]
        within: 2m
      - id: settled
        title: A member that loses its disk later does not found a cluster of its own
        do: {etcd.configure: {state: existing}}
  - id: verify
    do: {wait: {}}
    expect: [{cluster: {healthy: true}}]
    within: 2m
