//! Moves v2 data to the v3 API or deletes it, so that the cluster can run etcd 3.6. Also restores v2 keys.
//!
//! - Commands: `migrate-v2`
//! - Runbooks: `migrate-v2`
//! - Actions: `v2.check`, `v2.compare`, `v2.copy`, `v2.drop`, `v2.restore`

pub(crate) mod migration;
mod restore;
pub mod steps;
mod store;
