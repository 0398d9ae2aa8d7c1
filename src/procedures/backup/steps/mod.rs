//! The runbook actions of this procedure. They do no I/O.

pub mod backup_copy;
pub mod backup_fetch;
pub mod backup_prune;
pub mod backup_salvage;
pub mod backup_send;
pub mod backup_take;
pub mod backup_verify;
