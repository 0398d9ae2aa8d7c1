//! The runbook conditions of this procedure. They do no I/O.

pub mod bootstrap;
pub mod dns;
pub mod listens;
pub mod members;
pub mod members_listen;
pub mod peers;
pub mod spares;
pub mod unused;
pub mod version;
