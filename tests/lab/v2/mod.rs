//! Migration and recovery of v2 data.

mod migrate;
mod restore;
