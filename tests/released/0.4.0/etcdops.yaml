# The keys that 0.4.0 added to those of the earlier releases.
clusters:
  whole:
    endpoints: [http://127.0.0.1:1]
    backups: {store: /srv/etcd-backups, group: root}
    health: {ignore: [member-restarted]}
