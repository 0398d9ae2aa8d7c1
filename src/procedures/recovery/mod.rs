//! PROCEDURE

pub mod assess;
pub mod checks;
pub mod menu;
pub mod rehearsal;
pub mod steps;
