//! Health checks: turns observations of a cluster and its hosts into problems and a verdict.
//!
//! - Commands: `health`, `members`, `alarms`
//!
//! Health checks change nothing, so they have no runbooks or steps.

pub mod data_disks;
pub mod leftovers;
pub mod next_start;
pub mod problems;
pub mod summary;
pub mod verdict;
pub mod writes;
