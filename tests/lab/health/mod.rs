//! The problems that `health` reports, and whether its hints repair them.

mod accidents;
mod changes;
mod hidden_faults;
mod hints;
mod host_faults;
mod log_causes;
mod lost_data;
mod manual_repairs;
mod mistakes;
mod repair_first;
mod site_changes;
mod slow_ssh;
