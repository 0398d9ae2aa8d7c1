//! Routine work on a running cluster.
//!
//! - Commands: `start`, `stop`, `restart`, `reboot`, `defrag`, `move-leader`, `debug-log`, `alarms disarm`, `clean`
//! - Runbooks: `start`, `stop`, `restart`, `reboot`, `defrag`, `move-leader`, `debug-log-on`, `debug-log-off`,
//!   `debug-log-status`, `disarm-alarms`
//! - Actions: `debug_log.activation`, `debug_log.deactivation`, `defrag.selection`, `etcd.alarm_disarm`,
//!   `etcd.compact`, `etcd.defragment`, `etcd.log_level`, `etcd.move_old_data`, `host.reboot`, `leader.move`
//! - Conditions: `below_quota`, `defrag_room`, `room`, `way_back`

pub mod checks;
pub mod old_data_dirs;
pub mod scheduled_defrag;
pub mod steps;
