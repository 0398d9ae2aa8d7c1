//! PROCEDURE

pub mod checks;
pub mod steps;
