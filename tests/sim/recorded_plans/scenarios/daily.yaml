# Runbook, label, and the fields of `Description` in scenario.rs.
debug-log-on:
  without a restart: {version: 3.4.23, with: {hosts: etcd-1}}
  of a stopped member: {setup: [stop_etcd etcd-3], with: {hosts: etcd-3}}
  of a learner: {spares: 1, setup: [add_learner etcd-4], with: {hosts: etcd-4}}

debug-log-off:
  without a restart: {version: 3.4.23, with: {hosts: etcd-1}}
  of a learner: {spares: 1, setup: [add_learner etcd-4, enable_debug_log etcd-4, advance 20], with: {hosts: etcd-4}}

restart:
  of a learner: {spares: 1, setup: [add_learner etcd-4], with: {hosts: etcd-4}}
  of the only member: {size: 1, with: {hosts: etcd-1}}

reboot:
  of the only member: {size: 1, with: {hosts: etcd-1}}
  of a stopped member: {setup: [stop_etcd etcd-3], with: {hosts: etcd-3}}
  of an unhealthy member: {setup: [isolate_from_peers etcd-3, advance 20], with: {hosts: etcd-3}}

start:
  of too few for a quorum: {size: 5, setup: [stop_etcd etcd-2, stop_etcd etcd-3, stop_etcd etcd-4, stop_etcd etcd-5], with: {hosts: etcd-2}}
  of one that restores the quorum: {setup: [stop_etcd etcd-2, stop_etcd etcd-3], with: {hosts: etcd-2}}
  of a spare host: {spares: 1, setup: [configure_joiner etcd-4], with: {hosts: etcd-4}}

stop:
  with a fence: {spares: 1, setup: [start_own_cluster etcd-4], with: {hosts: etcd-4, fence: true}}
  without quorum: {setup: [stop_etcd etcd-2, stop_etcd etcd-3], with: {hosts: etcd-1}}

parts/save-before-start:
  of a stopped member:
    setup: [write, stop_etcd etcd-3]
    with: {hosts: etcd-3, waiting: []}
  of a member that waits for a leader:
    setup: [write, stop_etcd etcd-1, stop_etcd etcd-2]
    with: {hosts: etcd-3, waiting: etcd-3}

parts/await-member:
  on a spare host: {spares: 1, with: {host: etcd-4}}

disarm-alarms:
  without an alarm: {}

defrag:
  with a member that is down: {setup: [destroy_host etcd-3], with: {min_gain: 0}}
  with a member whose host is not in the inventory: {setup: [forget_host etcd-3], with: {min_gain: 0}}
  of a learner whose host is not in the inventory:
    spares: 1
    setup: [add_learner etcd-4, forget_host etcd-4]
    with: {members: etcd-4, min_gain: 0}

change-settings:
  to the present values: {with: {unset: quota-backend-bytes}}
  with a learner: {spares: 1, setup: [add_learner etcd-4], with: {set: auto-compaction-retention=1h}}

upgrade:
  beside a spare host: {version: 3.6.16, spares: 1, setup: [install_from_directory], with: {to: "3.7", take_backup: false}}
  with a setting that was renamed:
    size: 1
    version: 3.3.25
    setup: [install_from_directory, configure etcd-1 ETCD_CA_FILE=/ca.crt]
    with: {to: "3.4", take_backup: false}
  with clients of the v2 API: {size: 1, version: 3.3.25, setup: [install_from_directory, serve_v2_data], with: {to: "3.4", take_backup: false}}
  of which one member has the new version and old settings:
    version: 3.3.25
    setup:
      [install_from_directory, stop_etcd etcd-3, install_version etcd-3 3.4.23, start_etcd etcd-3, advance 20,
       configure etcd-3 ETCD_CA_FILE=/ca.crt]
    with: {to: 3.4.23, take_backup: false}
  to a patch release: {version: 3.5.16, setup: [install_from_directory], with: {to: 3.5.35, take_backup: false}}

restore-keys:
  from a file: {setup: [lose_keys 5 before], with: {file: before, prefix: /, take_backup: false}}
  from a suspect backup:
    setup: [lose_keys 5 before, 'edit_backup agreement "minority"']
    with: {backup: before, prefix: /}
  of which some have a lease or were written since:
    setup: [lose_keys 5 before]
    replies: {keys: {leased: 2, written_since: 1, warnings: [1 key was written since.]}}
    with: {backup: before, prefix: /}
  that were all written since:
    setup: [take_backup before]
    replies: {keys: {written_since: 1, warnings: [1 key was written since.]}}
    with: {backup: before, prefix: /}
  of Kubernetes, without their namespace:
    setup: [lose_keys 5 before]
    replies: {keys: {kubernetes: true, without_namespace: [shop]}}
    with: {backup: before, prefix: /}
  that are Kubernetes objects: {setup: [lose_keys 5 before], replies: {keys: {kubernetes: true, objects: true}}, with: {backup: before, prefix: /}}

undo-restore-keys:
  while nothing differs: {setup: [take_backup before], with: {of: before}}
  that are Kubernetes objects: {setup: [lose_keys 5 before], replies: {keys: {kubernetes: true, objects: true}}, with: {of: before}}

enable-tls:
  with a backup: {size: 1, with: {ca: NEXT_CA, ca_key: second.key}}

renew-certificates:
  that etcd made itself, of a stopped member: {setup: [enable_auto_tls, stop_etcd etcd-3], with: {hosts: etcd-3}}

replace-ca:
  beside a spare host that is down: {size: 1, spares: 1, setup: [enable_tls 20, destroy_host etcd-2], with: {ca: NEXT_CA, ca_key: second.key}}
  beside a spare host whose certificates are unreadable:
    size: 1
    spares: 1
    setup: [enable_tls 20]
    replies: {unreadable_certificates: [etcd-2]}
    with: {ca: NEXT_CA, ca_key: second.key}

retire-ca:
  while a client uses the other: {size: 1, setup: [enable_tls 20, trust_next_ca], with: {clients: [NEXT_CA]}}
