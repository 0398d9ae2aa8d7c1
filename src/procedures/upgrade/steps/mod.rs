//! The runbook actions of this procedure. They do no I/O.

pub mod cluster_downgrade;
pub mod etcd_raft_snapshot;
pub mod etcd_send_programs;
pub mod etcd_upgrade;
pub mod etcd_upgrade_path;
