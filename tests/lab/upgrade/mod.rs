//! Upgrades and downgrades of etcd.

mod next_start;
pub mod rolling;
