//! The runbook actions of this procedure. They do no I/O.

pub mod cluster_downgrade;
pub mod etcd_raft_snapshot;
pub mod etcd_send_programs;
pub mod etcd_upgrade;
pub mod etcd_upgrade_path;

use crate::step::ActionKind;

/// The actions of this directory, in the order of the reference.
pub(crate) const ACTIONS: &[ActionKind] = &[
    etcd_upgrade_path::KIND,
    etcd_send_programs::KIND,
    etcd_upgrade::KIND,
    etcd_raft_snapshot::KIND,
    cluster_downgrade::CLUSTER_DOWNGRADE,
    cluster_downgrade::CANCEL_DOWNGRADE,
];
