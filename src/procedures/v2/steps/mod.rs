//! The runbook actions of this procedure. They do no I/O.

mod briefing;
mod calls;
pub(crate) mod gate;
mod other_members;
pub mod v2_check;
pub mod v2_compare;
pub mod v2_copy;
pub mod v2_drop;
