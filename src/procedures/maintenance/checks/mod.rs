//! The runbook conditions of this procedure. They do no I/O.

pub mod below_quota;
pub mod defrag_room;
pub mod room;
pub mod way_back;
