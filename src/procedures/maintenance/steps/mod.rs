//! The runbook actions of this procedure. They do no I/O.

pub mod debug_log_activation;
pub mod debug_log_deactivation;
pub mod defrag_selection;
pub mod etcd_alarm_disarm;
pub mod etcd_compact;
pub mod etcd_defragment;
pub mod etcd_log_level;
pub mod etcd_move_old_data;
pub mod host_reboot;
pub mod leader_move;

use crate::step::ActionKind;

/// The actions of this directory, in the order of the reference.
pub(crate) const ACTIONS: &[ActionKind] = &[
    etcd_log_level::KIND,
    host_reboot::KIND,
    leader_move::KIND,
    etcd_alarm_disarm::KIND,
    etcd_compact::KIND,
    etcd_defragment::KIND,
    etcd_move_old_data::KIND,
    debug_log_activation::KIND,
    debug_log_deactivation::KIND,
    defrag_selection::KIND,
];
