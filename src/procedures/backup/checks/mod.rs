//! The conditions of this procedure. Pure.

pub mod backup;
