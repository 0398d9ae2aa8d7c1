# Runbook, label, and the fields of `Description` in scenario.rs.
recover-from-backup:
  with alarms, and a defragmentation:
    size: 1
    setup: [raise_alarm etcd-1 NOSPACE, raise_alarm etcd-1 CORRUPT, take_backup last]
    with: {backup: last, defragment: true}
  onto a new host: {size: 1, spares: 1, setup: [take_backup last, destroy_host etcd-1], dead: [etcd-1], with: {members: etcd-2}}
  with clients to stop: {size: 1, setup: [take_backup last, add_clients]}
  with v2 keys: {version: 3.3.25, size: 1, setup: [add_v2_data, take_backup last, add_clients]}
  with a WAL directory:
    size: 1
    setup: [take_backup last, stop_etcd etcd-1, configure etcd-1 ETCD_WAL_DIR=/var/lib/etcd/wal]
    with: {options: {old_data_to: backups}}
  whose members compare their data at the start:
    setup: [take_backup last, stop_etcd etcd-1, configure etcd-1 ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=true]

recover-from-survivor:
  before a restore: {setup: [destroy_host etcd-2, destroy_host etcd-3], dead: [etcd-2, etcd-3], with: {then: last}}
  with a defragmentation:
    size: 2
    setup: [raise_alarm etcd-1 NOSPACE, stop_etcd etcd-2, wipe_data etcd-2]
    with: {defragment: true}
  with a CORRUPT alarm: {size: 2, setup: [raise_alarm etcd-1 CORRUPT, destroy_host etcd-2], dead: [etcd-2]}
  with Kubernetes data: {size: 2, setup: [add_kubernetes_data, take_backup last, edit_backup revision 5000, destroy_host etcd-2], dead: [etcd-2]}
  with Kubernetes data that is only in the WAL:
    setup: [add_kubernetes_data, destroy_host etcd-2, destroy_host etcd-3]
    replies: {data_dirs: {etcd-1: {unapplied: 2}}}
    dead: [etcd-2, etcd-3]
  whose peer URL is the default:
    size: 2
    setup: [destroy_host etcd-2]
    replies: {data_dirs: {etcd-1: {peer_url: "http://localhost:2380"}}}
    dead: [etcd-2]
  without disk space for an archive: {size: 2, setup: [destroy_host etcd-2, add_disk etcd-1 /var/lib/etcdops 1050000], dead: [etcd-2]}
  with old data for another host:
    size: 5
    setup: [make_dir etcd-1 /srv/old, stop_etcd etcd-2, destroy_host etcd-4, destroy_host etcd-5, stop_etcd etcd-3]
    dead: [etcd-4, etcd-5]
    with: {survivor: etcd-1, overrule: [etcd-2, etcd-3], options: {old_data_to: "etcd-1:/srv/old"}}

recover-from-v2-backup:
  with an old leader key and a full database:
    version: 3.4.23
    size: 1
    setup: [add_patroni_data, raise_alarm etcd-1 NOSPACE, take_offline_backup last etcd-1]
    with: {backup: last}
  on a kubeadm node: {version: 3.4.23, size: 1, setup: [take_offline_backup last etcd-1, add_control_planes], with: {backup: last}}
  on a host without a peer URL:
    version: 3.4.23
    size: 1
    setup: [take_offline_backup last etcd-1, stop_etcd etcd-1, wipe_data etcd-1, edit_host etcd-1 peer_url null]
    with: {backup: last, host: etcd-1}

recover-put-back:
  with Kubernetes data:
    setup:
      [add_kubernetes_data, write, take_backup last, edit_backup revision 5000,
       move_data_aside etcd-1, move_data_aside etcd-2, move_data_aside etcd-3]
  with a WAL directory:
    size: 1
    setup: [move_data_aside etcd-1, configure etcd-1 ETCD_WAL_DIR=/var/lib/etcd/wal]
    replies: {data_dirs: {etcd-1: {old_wal_dir: /var/lib/etcd/wal.old}}}
  with an old leader key, beside a member that has kept its data:
    setup:
      [add_patroni_data, take_backup last, edit_backup revision 5000, make_leader etcd-1,
       move_data_aside etcd-3, write, stop_etcd etcd-1, stop_etcd etcd-2, wipe_data etcd-2]
  over a new cluster: {size: 1, setup: [write, write, move_data_aside etcd-1, start_own_cluster etcd-1]}
  over a new cluster, while a backup is newer:
    size: 1
    setup: [write, write, take_backup last, edit_backup revision 5000, move_data_aside etcd-1, start_own_cluster etcd-1]
  and releases what a run has held:
    size: 1
    setup: [move_data_aside etcd-1, add_control_planes, add_clients, leave_frozen etcd-1]
    with: {paused: {frozen: [etcd-1], control_planes: [etcd-1], clients: true}}

recover-start:
  after a recovery that has left nothing paused:
    size: 1
    setup: [stop_etcd etcd-1]
    with: {paused: {frozen: [], control_planes: [], clients: false}}
  with a member that hangs: {setup: [stop_etcd etcd-2, stop_etcd etcd-3], with: {restart: [etcd-1]}}
  with a member that cannot be compared:
    setup: [write, stop_etcd etcd-3, write, write, advance 20, stop_etcd etcd-1, stop_etcd etcd-2]
    replies: {data_dirs: {etcd-3: {without_samples: true}}}

recover-full:
  with a member that hangs:
    setup: [isolate_from_peers etcd-3, advance 20]
    with: {sequence: {voters: [etcd-1, etcd-2, etcd-3], start: [etcd-3], restart: [etcd-3]}}
  with a member that is stopped: {setup: [stop_etcd etcd-3], with: {sequence: {voters: [etcd-1, etcd-2, etcd-3], start: [etcd-3]}}}
  with a learner: {spares: 1, setup: [add_learner etcd-4], with: {sequence: {voters: [etcd-1, etcd-2, etcd-3, etcd-4], promote: [etcd-4]}}}
  with a member to replace: {with: {sequence: {voters: [etcd-1, etcd-2, etcd-3], replace: [etcd-3]}}}
  with a member to remove, and a defragmentation:
    setup: [destroy_host etcd-3]
    dead: [etcd-3]
    with: {sequence: {voters: [etcd-1, etcd-2], remove: [etcd-3], defragment: true, advice: {text: Add a member, command: etcdops add-member HOST}}}
  with force-new-cluster left on:
    spares: 1
    setup: [add_learner etcd-4, stop_etcd etcd-3]
    with: {sequence: {voters: [etcd-1, etcd-2, etcd-3], unforce: [etcd-3, etcd-4], start: [etcd-3]}}
  with force-new-cluster left on a voter: {with: {sequence: {voters: [etcd-1, etcd-2, etcd-3], unforce: [etcd-1]}}}
  with a spare host that has writes of its own:
    spares: 1
    setup: [add_learner etcd-4, remove_by_hand etcd-4, stop_etcd etcd-4]
    with: {sequence: {voters: [etcd-1, etcd-2, etcd-3, etcd-4], save: [etcd-4], join: [etcd-4], spares: [etcd-4]}}
  with a member that was not compared:
    setup: [stop_etcd etcd-3]
    with: {sequence: {voters: [etcd-1, etcd-2, etcd-3], overwritten: [etcd-3], start: [etcd-3]}}
  by a start, with a member that was not compared:
    setup: [stop_etcd etcd-1, stop_etcd etcd-2, stop_etcd etcd-3]
    with: {sequence: {quorum: start, source: etcd-1, voters: [etcd-1, etcd-2, etcd-3], overwritten: [etcd-3], start: [etcd-1, etcd-2, etcd-3]}}
  by a start, with an older learner:
    spares: 1
    setup: [add_unstarted_member etcd-4, stop_etcd etcd-1, stop_etcd etcd-2, stop_etcd etcd-3]
    with: {sequence: {quorum: start, source: etcd-1, voters: [etcd-1, etcd-2, etcd-3, etcd-4], start: [etcd-1, etcd-2, etcd-3], remove: [etcd-4], join: [etcd-4]}}
  of kubeadm nodes, one being gone for good:
    static_pods: true
    setup: [add_control_planes, destroy_host etcd-3]
    dead: [etcd-3]
    with: {sequence: {voters: [etcd-1, etcd-2], remove: [etcd-3], departed: [etcd-3]}}

parts/await-control-plane:
  without an API server: {with: {hosts: etcd-1, members: etcd-1}}

parts/rebuild-raised:
  with entries that are only in the WAL:
    size: 1
    setup: [fence etcd-1]
    with:
      host: etcd-1
      old: {joiners: [], member_id: a1, cluster_id: c1, name: etcd-1, peer_url: "http://etcd-1:2380", commit: 9, size: 1, raise_to: 5000, has_unapplied: true}

backup-offline:
  of a member that has diverged: {setup: [corrupt etcd-3, raise_alarm etcd-2 CORRUPT], with: {host: etcd-3}}
  of a member that cannot start again: {setup: [damage_wal etcd-3], with: {host: etcd-3}}
  that stays stopped, without quorum:
    setup: [stop_etcd etcd-2, stop_etcd etcd-3, add_control_planes]
    with: {host: etcd-1, keep_stopped: true, notice: A restore follows.}

backup-database:
  of a stopped member: {setup: [stop_etcd etcd-1], with: {host: etcd-1}}

salvage:
  of two corrupt members: {setup: [stop_etcd etcd-1, stop_etcd etcd-2, damage_wal etcd-1, damage_wal etcd-2], with: {hosts: "etcd-1,etcd-2"}}
  to replay a WAL: {with: {hosts: etcd-1, wal_of: etcd-1}}
