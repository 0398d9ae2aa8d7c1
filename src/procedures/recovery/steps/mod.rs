//! The actions of this procedure. Pure.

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
pub mod etcd_restore_for;
pub mod etcd_revoke_leases;
pub mod etcd_send_data;
pub mod etcd_survey;
pub mod leases;
mod patroni;
pub mod recovery_dead;
pub mod recovery_from_backup;
pub mod recovery_from_survivor;
pub mod recovery_from_v2_backup;
pub mod recovery_put_back;
pub mod recovery_refresh_patroni;
pub mod recovery_start;
mod remains;
mod revisions;
