//! The conditions of this procedure. Pure.

pub mod cluster_version;
pub mod member_store;
