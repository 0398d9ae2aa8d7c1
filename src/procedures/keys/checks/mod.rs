//! The conditions of this procedure. Pure.

pub mod encryption_key;
pub mod service_address;
pub mod terminating;
