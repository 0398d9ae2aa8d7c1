//! The Debian package, the files of a release, and `cargo install`.

mod dist;
pub mod install;
