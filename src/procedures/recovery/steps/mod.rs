//! The runbook actions of this procedure. They do no I/O.

mod blank_hosts;
mod briefing;
mod builders;
pub mod cluster_report;
pub mod control_plane_inspect;
pub mod control_plane_start;
pub mod control_plane_stop;
mod enable_auth;
pub mod etcd_delete_data;
pub mod etcd_force_new_cluster;
pub mod etcd_prove;
pub mod etcd_raise_revision;
pub mod etcd_restore;
pub mod etcd_revoke_leases;
pub mod etcd_send_data;
pub mod etcd_survey;
mod forced_start;
pub mod leases;
pub mod members_expect;
pub mod options;
mod patroni;
mod put_back_hosts;
pub mod recovery_dead;
pub mod recovery_from_backup;
pub mod recovery_from_survivor;
pub mod recovery_from_v2_backup;
pub mod recovery_full;
pub mod recovery_own_writes;
pub mod recovery_put_back;
pub mod recovery_refresh_patroni;
pub mod recovery_start;
mod remains;
mod restore_loss;
mod revisions;
pub mod side_fence;
mod survivor_copy;
mod upload_route;
mod v2_keys;

pub use self::remains::history;

use crate::step::ActionKind;

/// The actions of this directory, in the order of the reference.
pub(crate) const ACTIONS: &[ActionKind] = &[
    side_fence::KIND,
    etcd_restore::KIND,
    etcd_send_data::KIND,
    etcd_delete_data::KIND,
    etcd_prove::KIND,
    etcd_force_new_cluster::KIND,
    etcd_raise_revision::KIND,
    etcd_survey::KIND,
    etcd_revoke_leases::KIND,
    members_expect::KIND,
    recovery_dead::KIND,
    recovery_start::KIND,
    recovery_own_writes::KIND,
    recovery_put_back::KIND,
    recovery_from_backup::KIND,
    recovery_from_survivor::KIND,
    recovery_from_v2_backup::KIND,
    recovery_full::KIND,
    recovery_refresh_patroni::KIND,
    cluster_report::KIND,
    control_plane_inspect::KIND,
    control_plane_stop::KIND,
    control_plane_start::KIND,
];
