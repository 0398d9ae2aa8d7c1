//! The runbook conditions of this procedure. They do no I/O.

pub mod encryption_key;
pub mod service_address;
pub mod terminating;
