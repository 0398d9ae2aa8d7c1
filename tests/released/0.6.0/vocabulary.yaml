title: Issue a certificate for ${{ host.name }}
description: |
  Uses the new vocabulary that is in neither inspect.yaml nor runbooks.tar.gz. It is checked, but never run.
parameters:
  host: {type: host, help: The host that gets the certificate.}
requires:
  - tls_available: {of: "${{ [host.name] }}", like: etcd-1}
  - clock: {of: [etcd-1], relative: true}
steps:
  - id: note
    hosts: ${{ host }}
    do: {file.write: {path: /etc/notice, content: "maintenance\n", keep_existing: true}}
  - id: issue
    hosts: ${{ host }}
    do:
      certificates.make:
        ca: /etc/etcd/pki/ca.crt
        ca_key: /etc/etcd/pki/ca.key
        files: {cert: /etc/etcd/pki/new.crt, key: /etc/etcd/pki/new.key, common_name: etcd, names: [etcd.example]}
        valid_for: 8760h
