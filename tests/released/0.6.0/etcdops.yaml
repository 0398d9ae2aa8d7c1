# The keys and values that 0.6.0 added to those of the earlier releases.
defaults:
  backups: {keep: {daily: 7}}
clusters:
  local:
    endpoints: [https://127.0.0.1:1]
    tls: {ca_key: /etc/etcd/pki/ca.key}
  remote:
    endpoints: [https://127.0.0.1:2]
    tls: {ca_key: "etcd-1:/etc/etcd/pki/ca.key"}
    backups: null
  pods:
    kubernetes: {context: lab, namespace: store, statefulset: db, kubeconfig: /nonexistent}
    tls: {ca: "configmap:db-ca/ca.crt"}
