//! Finds accidental changes in a backup's key history, and restores keys from a backup into the running cluster.
//!
//! - Commands: `history`, `restore-keys`
//! - Runbooks: `restore-keys`, `undo-restore-keys`
//! - Actions: `keys.compare`, `keys.restore`
//! - Conditions: `encryption_key`, `service_address`, `terminating`

pub mod argument;
pub mod checks;
pub mod command;
pub mod history;
pub mod lookup;
pub mod restore;
mod role;
pub mod steps;
