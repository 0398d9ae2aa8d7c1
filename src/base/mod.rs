//! General utilities that do not depend on etcd.

pub mod clock;
pub mod diff;
pub mod directory;
pub mod draft;
pub mod duration;
pub mod encryption;
pub mod expr;
pub mod file_draft;
pub mod files;
pub mod format;
pub mod frame;
pub mod group;
pub mod hash;
pub mod hint;
pub mod humanize;
pub mod id;
pub mod machine;
pub mod memory_file;
pub mod ownership;
pub mod printable;
pub mod quote;
pub mod secret;
pub mod size;
pub mod suggest;
pub mod text;
pub mod yaml;
