//! PROCEDURE

pub mod checks;
pub mod choice;
pub mod off_site_problems;
pub mod off_site_retention;
pub mod problems;
pub mod retention;
pub mod steps;
pub mod store;
