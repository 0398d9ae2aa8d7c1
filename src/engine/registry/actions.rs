//! The list of all actions.

use crate::procedures::backup::steps::{
    backup_copy, backup_fetch, backup_prune, backup_salvage, backup_send, backup_take, backup_verify, keys_compare,
    keys_restore,
};
use crate::procedures::certs::steps::{
    authorities_inspect, authorities_trust, certificates_inspect, certificates_make, certificates_renew,
};
use crate::procedures::maintenance::steps::{
    etcd_alarm_disarm, etcd_compact, etcd_defragment, etcd_log_level, host_reboot, leader_move,
};
use crate::procedures::membership::steps::{
    member_add, member_order, member_promote, member_remove, member_update, members_tell, service_listen,
};
use crate::procedures::recovery::steps::{
    self, cluster_report, etcd_delete_data, etcd_force_new_cluster, etcd_prove, etcd_restore, etcd_restore_for,
    etcd_send_data, etcd_survey,
};
use crate::procedures::upgrade::steps::{
    cluster_downgrade, etcd_raft_snapshot, etcd_send_programs, etcd_upgrade, etcd_upgrade_path,
};
use crate::step::actions::{
    clients_stop, config_freeze, declarations, etcd_configure, etcd_swap, file_carry, file_discard, file_move,
    file_move_aside, file_own, file_put, file_swap, file_write, host_run, http_request, members_compare, messages,
    service_inspect, service_override, service_restart, service_start, service_stop,
};
use crate::step::kind::ActionKind;

/// The actions, in the order of the reference.
pub static ACTIONS: &[ActionKind] = &[
    service_stop::KIND,
    service_start::KIND,
    service_restart::KIND,
    service_inspect::KIND,
    member_add::KIND,
    member_remove::KIND,
    member_promote::KIND,
    member_update::KIND,
    member_order::KIND,
    members_compare::KIND,
    members_tell::KIND,
    service_listen::KIND,
    service_override::KIND,
    etcd_log_level::KIND,
    config_freeze::CONFIG_FREEZE,
    config_freeze::CONFIG_THAW,
    file_put::KIND,
    file_carry::KIND,
    file_discard::KIND,
    file_write::KIND,
    file_move::KIND,
    file_move_aside::KIND,
    file_swap::KIND,
    file_own::KIND,
    host_run::KIND,
    host_reboot::KIND,
    http_request::KIND,
    leader_move::KIND,
    etcd_alarm_disarm::KIND,
    etcd_compact::KIND,
    etcd_defragment::KIND,
    etcd_configure::KIND,
    certificates_inspect::KIND,
    certificates_make::KIND,
    certificates_renew::KIND,
    authorities_inspect::KIND,
    authorities_trust::KIND,
    etcd_upgrade_path::KIND,
    etcd_send_programs::KIND,
    etcd_upgrade::KIND,
    etcd_raft_snapshot::KIND,
    cluster_downgrade::CLUSTER_DOWNGRADE,
    cluster_downgrade::CANCEL_DOWNGRADE,
    etcd_restore::KIND,
    etcd_restore_for::KIND,
    etcd_send_data::KIND,
    etcd_delete_data::KIND,
    etcd_swap::KIND,
    etcd_prove::KIND,
    etcd_force_new_cluster::KIND,
    steps::etcd_raise_revision::KIND,
    etcd_survey::KIND,
    steps::recovery_dead::KIND,
    steps::recovery_start::KIND,
    steps::recovery_put_back::KIND,
    steps::recovery_from_backup::KIND,
    steps::recovery_from_survivor::KIND,
    steps::recovery_from_v2_backup::KIND,
    backup_take::KIND,
    backup_copy::KIND,
    backup_fetch::KIND,
    backup_salvage::KIND,
    backup_verify::KIND,
    backup_prune::KIND,
    backup_send::KIND,
    keys_compare::KIND,
    keys_restore::KIND,
    cluster_report::KIND,
    clients_stop::CLIENTS_STOP,
    clients_stop::CLIENTS_START,
    messages::WAIT,
    messages::CONFIRM,
    messages::NOTE,
    declarations::WARN,
    declarations::IMPACT,
    declarations::RESULT,
    declarations::NEXT_STEP,
];
