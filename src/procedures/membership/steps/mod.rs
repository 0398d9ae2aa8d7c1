//! The runbook actions of this procedure. They do no I/O.

pub mod member_add;
pub mod member_order;
pub mod member_promote;
pub mod member_remove;
pub mod member_update;
pub mod members_tell;
pub mod service_listen;
pub mod service_unused;
