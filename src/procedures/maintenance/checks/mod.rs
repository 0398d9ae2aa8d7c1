//! The conditions of this procedure. Pure.

pub mod below_quota;
pub mod defrag_room;
pub mod room;
pub mod way_back;
