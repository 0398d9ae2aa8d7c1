//! The runbook actions of this procedure. They do no I/O.

pub mod keys_compare;
pub mod keys_restore;
