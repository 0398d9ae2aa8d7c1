//! The runbook conditions of this procedure. They do no I/O.

pub mod cluster_version;
pub mod member_store;
