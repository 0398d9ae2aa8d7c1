//! Moves v2 data to the v3 API or deletes it, so that the cluster can run etcd 3.6.
//!
//! - Commands: `migrate-v2`
//! - Runbooks: `migrate-v2`
//! - Actions: `v2.check`, `v2.compare`, `v2.copy`, `v2.drop`

pub(crate) mod migration;
pub mod steps;
mod store;
