//! Recovery from quorum loss or data loss.
//!
//! `assess` evaluates the remaining data for `planner`, the plan and the guards. `method` and `source` represent the
//! operator's request.
//!
//! - Commands: `recover`, `rehearse`
//! - Runbooks: `recover-start`, `recover-put-back`, `recover-from-backup`, `recover-from-v2-backup`,
//!   `recover-from-survivor`, `recover-full`, `prepare-restore`, `fence-members`
//! - Actions: `cluster.report`, `etcd.delete_data`, `etcd.force_new_cluster`, `etcd.prove`, `etcd.raise_revision`,
//!   `etcd.restore`, `etcd.revoke_leases`, `etcd.send_data`, `etcd.survey`, `members.expect`, `recovery.dead`,
//!   `recovery.from_backup`, `recovery.from_survivor`, `recovery.from_v2_backup`, `recovery.put_back`,
//!   `recovery.refresh_patroni`, `recovery.full`, `recovery.own_writes`, `recovery.start`, `side.fence`
//! - Actions for Kubernetes: `control_plane.inspect`, `control_plane.start`, `control_plane.stop`
//! - Conditions: `authentication`, `content`, `dead`, `fenced`, `newest`, `old_copies`, `quota`,
//!   `recovered_version`, `restorable`, `startable`, `strangers`, `v2_data`

pub mod assess;
pub mod checks;
pub mod method;
pub mod planner;
pub mod rehearsal;
pub mod source;
pub mod steps;
