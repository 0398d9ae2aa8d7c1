//! The conditions of this procedure. Pure.

pub mod certificates;
pub mod served;
