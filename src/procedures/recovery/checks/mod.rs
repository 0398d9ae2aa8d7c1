//! The runbook conditions of this procedure. They do no I/O.

pub mod authentication;
pub mod content;
pub mod dead;
pub mod fenced;
pub mod newest;
pub mod old_copies;
pub mod quota;
pub mod recovered_version;
pub mod restorable;
pub mod startable;
pub mod strangers;
pub mod v2_data;
