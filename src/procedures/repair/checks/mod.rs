//! The runbook conditions of this procedure. They do no I/O.

pub mod repairable;
