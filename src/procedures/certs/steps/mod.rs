//! The runbook actions of this procedure. They do no I/O.

pub mod authorities_inspect;
pub mod authorities_trust;
pub mod certificates_inspect;
pub mod certificates_make;
pub mod certificates_renew;
pub mod tls_inherit;
