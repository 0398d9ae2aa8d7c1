//! PROCEDURE

pub mod checks;
pub mod listing;
mod renewal;
pub mod steps;
