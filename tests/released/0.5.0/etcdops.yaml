# The keys that 0.5.0 added to those of the earlier releases.
defaults:
  backups: {keep: {daily: 7}}
clusters:
  whole:
    endpoints: [https://127.0.0.1:1]
    tls: {server_name: etcd.example}
  pods:
    kubernetes: {context: lab, namespace: store, statefulset: db, container: etcd, kubeconfig: /nonexistent}
