//! The actions of this procedure. Pure.

pub mod keys_compare;
pub mod keys_restore;
