//! The runbook conditions of this procedure. They do no I/O.

pub mod ca_key;
pub mod certificates;
pub mod served;
pub mod tls_available;
