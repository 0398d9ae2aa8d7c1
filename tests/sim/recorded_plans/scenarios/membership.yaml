# Runbook, label, and the fields of `Description` in scenario.rs.
remove-member:
  with a backup: {with: {member: etcd-3}}
  that leads: {setup: [make_leader etcd-3], with: {member: etcd-3, take_backup: false}}
  that is a learner: {spares: 1, setup: [add_learner etcd-4], with: {member: etcd-4, take_backup: false}}
  that never started: {spares: 1, setup: [add_unstarted_member etcd-4], with: {member: etcd-4, take_backup: false}}
  that was removed by hand: {setup: [remove_by_hand etcd-3], with: {member: etcd-3}}
  that was removed from a host that is down: {setup: [remove_by_hand etcd-3, destroy_host etcd-3], with: {member: etcd-3}}
  that is declared dead: {setup: [destroy_host etcd-3], dead: [etcd-3], with: {member: etcd-3, take_backup: false}}
  whose host is not in the inventory: {setup: [forget_host etcd-3], with: {member: etcd-3, take_backup: false}}
  whose host has no unit: {setup: [stop_etcd etcd-3, remove_unit etcd-3], with: {member: etcd-3, take_backup: false}}
  whose unit is masked: {setup: [stop_etcd etcd-3, mask_unit etcd-3], with: {member: etcd-3, take_backup: false}}
  whose unit is masked while it runs: {setup: [mask_unit etcd-3], with: {member: etcd-3, take_backup: false}}
  whose unit is masked, on a faulty host:
    setup: [stop_etcd etcd-3, mask_unit etcd-3]
    with: {member: etcd-3, take_backup: false, abandon: true}
  whose data stays for a later step: {with: {member: etcd-3, take_backup: false, tell: false, keep_data: true}}
  with a WAL directory:
    setup: [stop_etcd etcd-3, configure etcd-3 ETCD_WAL_DIR=/var/lib/etcd/wal]
    with: {member: etcd-3, take_backup: false}
  whose data directory is uncertain:
    setup: [stop_etcd etcd-3, configure etcd-3 ETCD_DATA_DIR=relative]
    with: {member: etcd-3, take_backup: false}
  that has diverged: {setup: [corrupt etcd-3, raise_alarm etcd-2 CORRUPT], with: {member: etcd-3}}
  that is stopped: {setup: [stop_etcd etcd-3], with: {member: etcd-3}}
  whose data is unreadable: {setup: [stop_etcd etcd-3], replies: {data_dirs: {etcd-3: {unreadable: true}}}, with: {member: etcd-3}}
  that has writes of its own: {setup: [stop_etcd etcd-3], replies: {data_dirs: {etcd-3: {ahead: 500}}}, with: {member: etcd-3}}
  that is dead and whose host is not in the inventory: {setup: [destroy_host etcd-3, forget_host etcd-3], with: {member: etcd-3}}
  of a kubeadm node that is dead:
    static_pods: true
    setup: [add_control_planes, destroy_host etcd-3]
    with: {member: etcd-3, take_backup: false}
  of a StatefulSet: {setup: [stop_etcd etcd-3, use_statefulset], with: {member: etcd-3, take_backup: false}}

replace-member:
  with a backup: {spares: 1, with: {member: etcd-3, host: etcd-4}}
  without learners: {version: 3.3.25, spares: 1, with: {member: etcd-3, host: etcd-4, take_backup: false}}
  that is a learner: {spares: 2, setup: [add_learner etcd-4], with: {member: etcd-4, host: etcd-5, take_backup: false}}
  that never started:
    spares: 2
    setup: [add_unstarted_member etcd-4]
    with: {member: etcd-4, host: etcd-5, take_backup: false}
  that is gone, on another host: {spares: 2, with: {member: etcd-4, host: etcd-5, take_backup: false}}
  that is stopped, on another host: {spares: 1, setup: [stop_etcd etcd-3], with: {member: etcd-3, host: etcd-4}}
  that has crashed: {setup: [damage_wal etcd-3, kill_etcd etcd-3, advance 20], with: {member: etcd-3, take_backup: false}}
  that is cut off from its peers: {spares: 1, setup: [isolate_from_peers etcd-3, advance 20], with: {member: etcd-3, host: etcd-4}}
  that has diverged: {setup: [corrupt etcd-3, raise_alarm etcd-2 CORRUPT], with: {member: etcd-3}}
  whose name differs from its host: {setup: [rename_member etcd-3 third], with: {member: etcd-3, take_backup: false}}
  whose name differs from its host, on another host:
    spares: 1
    setup: [rename_member etcd-3 third]
    with: {member: etcd-3, host: etcd-4}
  whose name is not unique:
    spares: 1
    setup: [rename_member etcd-2 default, rename_member etcd-3 default]
    with: {member: etcd-3, host: etcd-4, take_backup: false}
  whose host is not in the inventory:
    spares: 1
    setup: [destroy_host etcd-3, forget_host etcd-3]
    with: {member: etcd-3, host: etcd-4, take_backup: false}
  whose data is unreadable: {setup: [stop_etcd etcd-3], replies: {data_dirs: {etcd-3: {unreadable: true}}}, with: {member: etcd-3}}
  on a host that is down: {setup: [destroy_host etcd-3], with: {member: etcd-3}}
  on the host of another member: {with: {member: etcd-3, host: etcd-2}}
  on a host with writes of its own:
    spares: 1
    setup: [add_learner etcd-4, remove_by_hand etcd-4, stop_etcd etcd-4, destroy_host etcd-3]
    replies: {data_dirs: {etcd-4: {ahead: 500}}}
    with: {member: etcd-3, host: etcd-4}
  on a host with old data, while it is stopped:
    spares: 1
    setup: [add_learner etcd-4, remove_by_hand etcd-4, stop_etcd etcd-4, stop_etcd etcd-3]
    replies: {data_dirs: {etcd-4: {unreadable: true}}}
    with: {member: etcd-3, host: etcd-4}
  of a kubeadm node that is dead:
    static_pods: true
    spares: 1
    setup: [add_control_planes, destroy_host etcd-3]
    with: {member: etcd-3, host: etcd-4, take_backup: false}

add-member:
  with a backup: {spares: 1, with: {host: etcd-4}}
  without learners: {version: 3.3.25, spares: 1, with: {host: etcd-4, take_backup: false}}
  that is a learner already: {spares: 1, setup: [add_learner etcd-4], with: {host: etcd-4}}
  beside another learner: {spares: 2, setup: [add_learner etcd-4], with: {host: etcd-5, take_backup: false}}
  where the package has started etcd:
    spares: 1
    setup:
      [configure etcd-4 ETCD_NAME=default, configure etcd-4 ETCD_INITIAL_CLUSTER=default=http://localhost:2380,
       configure etcd-4 ETCD_INITIAL_ADVERTISE_PEER_URLS=http://localhost:2380, configure etcd-4 ETCD_LISTEN_PEER_URLS=http://localhost:2380,
       configure etcd-4 ETCD_INITIAL_CLUSTER_STATE=new, start_etcd etcd-4, advance 20, configure_joiner etcd-4]
    with: {host: etcd-4, take_backup: false}
  with old data: {spares: 1, setup: [add_learner etcd-4, remove_by_hand etcd-4, stop_etcd etcd-4], with: {host: etcd-4, take_backup: false}}
  with old data for the backup store:
    spares: 1
    setup: [add_learner etcd-4, remove_by_hand etcd-4, stop_etcd etcd-4]
    with: {host: etcd-4, take_backup: false, old_data_to: backups}
  with old data for its own host:
    spares: 1
    setup: [add_learner etcd-4, remove_by_hand etcd-4, stop_etcd etcd-4, make_dir etcd-4 /srv/old]
    with: {host: etcd-4, take_backup: false, old_data_to: "etcd-4:/srv/old"}
  with writes of its own:
    spares: 1
    setup: [add_learner etcd-4, remove_by_hand etcd-4, stop_etcd etcd-4]
    replies: {data_dirs: {etcd-4: {ahead: 500}}}
    with: {host: etcd-4}
  with writes of its own, without a backup:
    spares: 1
    setup: [add_learner etcd-4, remove_by_hand etcd-4, stop_etcd etcd-4]
    replies: {data_dirs: {etcd-4: {ahead: 500}}}
    with: {host: etcd-4, take_backup: false}
  with a WAL directory: {spares: 1, setup: [configure etcd-4 ETCD_WAL_DIR=/var/lib/etcd/wal], with: {host: etcd-4, take_backup: false}}
  with other settings:
    spares: 1
    setup: [configure etcd-4 ETCD_QUOTA_BACKEND_BYTES=1000000000, configure etcd-4 ETCD_NAME=fourth]
    with: {host: etcd-4, take_backup: false}
  with the name of a member: {spares: 1, setup: [configure etcd-4 ETCD_NAME=etcd-1], with: {host: etcd-4, take_backup: false}}
  without TLS:
    size: 1
    spares: 1
    setup:
      [enable_tls 20, configure etcd-1 ETCD_PEER_CERT_FILE=/etc/etcd/server.crt, configure etcd-1 ETCD_PEER_KEY_FILE=/etc/etcd/server.key,
       configure etcd-1 ETCD_PEER_TRUSTED_CA_FILE=/etc/etcd/ca.crt, remove_certificates etcd-2, 'edit_host etcd-2 peer_url "https://etcd-2:2380"']
    with: {host: etcd-2, take_backup: false}
  with writes of its own in its WAL:
    spares: 1
    setup: [add_learner etcd-4, remove_by_hand etcd-4, stop_etcd etcd-4]
    replies: {data_dirs: {etcd-4: {ahead: 500, unapplied: 2}}}
    with: {host: etcd-4}
  with unreadable data:
    spares: 1
    setup: [add_learner etcd-4, remove_by_hand etcd-4, stop_etcd etcd-4]
    replies: {data_dirs: {etcd-4: {unreadable: true}}}
    with: {host: etcd-4}
  without a unit: {spares: 1, setup: [remove_unit etcd-4], with: {host: etcd-4}}
  without a peer URL: {spares: 1, setup: [edit_host etcd-4 peer_url null], with: {host: etcd-4}}
  beside a member without a host: {spares: 1, setup: [forget_host etcd-3], with: {host: etcd-4, take_backup: false}}
  without quorum: {spares: 1, setup: [stop_etcd etcd-2, stop_etcd etcd-3], with: {host: etcd-4}}
  while no member responds: {size: 1, spares: 1, setup: [stop_etcd etcd-1], with: {host: etcd-2}}

join-member:
  while a member has diverged:
    size: 5
    spares: 1
    setup: [corrupt etcd-1, make_leader etcd-1, raise_alarm etcd-2 CORRUPT]
    with: {host: etcd-6}

promote-member:
  without a backup: {spares: 1, setup: [add_learner etcd-4], with: {member: etcd-4, take_backup: false}}

update-member:
  with a backup: {with: {member: etcd-3, peer_url: "http://etcd-3:2390"}}
  to its present URL: {with: {member: etcd-3, peer_url: "http://etcd-3:2380"}}
  that listens on both URLs:
    setup: [stop_etcd etcd-3, "configure etcd-3 ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380,http://0.0.0.0:2390", start_etcd etcd-3, advance 20]
    with: {member: etcd-3, peer_url: "http://etcd-3:2390", take_backup: false}

join-pod:
  that adds itself: {spares: 1, setup: [add_learner etcd-4], with: {host: etcd-4}}

converge:
  to four, on a host with writes of its own:
    spares: 1
    setup: [add_learner etcd-4, remove_by_hand etcd-4, stop_etcd etcd-4]
    replies: {data_dirs: {etcd-4: {ahead: 500}}}
    with: {members: 4}
  to one, with a learner: {spares: 1, setup: [add_learner etcd-4, make_leader etcd-3], with: {members: 1, take_backup: false}}
  to one: {with: {members: 1}}
  to three, from five: {size: 5, with: {members: 3, take_backup: false}}
  to four, with a learner that never started: {spares: 1, setup: [add_unstarted_member etcd-4], with: {members: 4}}
  to five, with a learner and a spare host: {spares: 2, setup: [add_learner etcd-4], with: {members: 5, take_backup: false}}
  to four, with a learner that is down: {spares: 2, setup: [add_learner etcd-4, stop_etcd etcd-4], with: {members: 4}}

create-cluster:
  where etcd has left an empty database:
    size: 0
    spares: 1
    setup: [start_own_cluster etcd-1, stop_etcd etcd-1, 'edit_inventory endpoints ["http://etcd-1:2379"]']
  where etcd runs without client data:
    size: 0
    spares: 1
    setup: [start_own_cluster etcd-1, 'edit_inventory endpoints ["http://etcd-1:2379"]']
