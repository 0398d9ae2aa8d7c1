# The keys that 0.2.0 added to those in ../etcdops.yaml.
clusters:
  whole:
    endpoints: [https://etcd-01.example.org:2379]
    install: {binaries: /srv/etcd-releases}
    tools: /opt/etcd/bin
    want: {members: 5, version: "3.6"}
    runs: {keep: 50}
    backups:
      store: /srv/etcd-backups
      encrypt: {to: [key.pub], identity: key}
      copies:
        - {to: "s3://etcd-backups/etcd", endpoint: "http://127.0.0.1:1", region: eu-west-1, profile: backups, keep: {daily: 30}}
    hosts:
      etcd-01: {client_url: "https://etcd-01.example.org:2379", service: {kind: container, unit: etcd}}
      etcd-02: {client_url: "https://etcd-02.example.org:2379", service: {kind: static-pod}}
      etcd-03: {client_url: "https://etcd-03.example.org:2379", service: {kind: k3s}}
  packaged:
    endpoints: [http://127.0.0.1:1]
    install: {package: etcd-server}
