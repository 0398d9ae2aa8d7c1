//! The facts of recoveries: which hosts take part, which revisions are lost, and how that is put to the operator. All of them are looks.

pub mod dead;
pub mod from_backup;
pub mod from_survivor;
pub mod from_v2_backup;
mod remains;
mod revisions;
mod sentences;
pub mod start;
