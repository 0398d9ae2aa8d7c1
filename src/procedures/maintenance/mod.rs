//! PROCEDURE

pub mod checks;
pub mod old_copies;
pub mod steps;
