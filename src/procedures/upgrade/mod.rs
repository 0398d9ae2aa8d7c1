//! Changes the etcd version, one member at a time.
//!
//! - Commands: `upgrade`, `downgrade`
//! - Runbooks: `upgrade`
//! - Actions: `cluster.cancel_downgrade`, `cluster.downgrade`, `etcd.raft_snapshot`, `etcd.send_programs`,
//!   `etcd.upgrade`, `etcd.upgrade_path`
//! - Conditions: `cluster_version`, `member_store`

pub mod checks;
pub mod steps;
