//! PROCEDURE

pub mod data_disks;
pub mod leftovers;
pub mod next_start;
pub mod problems;
pub mod verdict;
pub mod writes;
