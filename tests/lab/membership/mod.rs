//! Creating a cluster, and adding, removing, replacing and updating its members.

mod changes;
mod config_sources;
mod converge;
mod create_cluster;
pub mod fresh_host;
mod peer_checks;
mod refusals;
