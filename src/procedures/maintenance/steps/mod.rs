//! The runbook actions of this procedure. They do no I/O.

pub mod etcd_alarm_disarm;
pub mod etcd_compact;
pub mod etcd_defragment;
pub mod etcd_log_level;
pub mod etcd_move_old_data;
pub mod host_reboot;
pub mod leader_move;
