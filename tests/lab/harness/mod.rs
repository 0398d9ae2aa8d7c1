//! Helpers that several topics share, and the tests of the lab itself.

pub mod data;
pub mod image;
pub mod output;
mod smoke;
