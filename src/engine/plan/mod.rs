//! A plan: a runbook resolved against one cluster as observed now. Immutable, self-contained, hashed.

pub mod action;
pub mod bind;
pub mod build;
pub mod drift;
pub mod guarded;
pub mod hooks;
mod hosts;
pub mod impact;
pub mod local_commands;
pub mod origin;
pub mod parameters;
mod phases;
pub mod promises;
pub mod quorum;
mod redescribe;
pub mod request;
#[cfg(test)]
pub(crate) mod sample;
pub mod scope;
pub mod starts;
pub mod summary;
pub mod targets;
pub mod types;
