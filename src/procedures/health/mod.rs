//! Health checks: turns observations of a cluster and its hosts into problems and a verdict.
//!
//! - Commands: `health`, `members`, `alarms`
//! - Runbooks: `health`
//! - Conditions: `health`

pub mod acceptance;
mod addresses;
mod alert;
mod api_servers;
mod certificates;
pub mod changes;
pub mod checks;
mod compaction;
pub mod data_disks;
mod data_files;
pub mod duplicates;
pub mod etcd2;
pub mod events;
pub mod examine;
pub mod first_repair;
pub mod leftovers;
mod link_repairs;
pub mod log_levels;
mod next_boot;
pub mod next_start;
pub mod notes;
mod package_defaults;
pub mod peer_links;
pub mod problems;
mod requirements;
pub mod risk;
pub mod run_symptoms;
mod settings_drift;
pub mod spares;
pub mod summary;
pub mod trends;
pub mod unchecked;
pub mod unfenced;
pub mod verdict;
pub mod writes;
