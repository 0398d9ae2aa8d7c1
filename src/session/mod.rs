//! What all commands share: settings, credentials, the flow from plan to run, and the state kept on this machine.

pub mod act;
pub mod advice;
pub(crate) mod backups;
pub mod bastion;
pub(crate) mod connection;
pub mod context;
pub mod failure;
pub(crate) mod fleet;
pub mod input;
pub(crate) mod inventory_change;
pub(crate) mod last_known;
pub mod runs;
pub mod settings;

pub use context::Context;
pub use failure::{Exit, Failure};
