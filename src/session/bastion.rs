//! What commands keep and run on the operator's machine: directories, certificates, timers and signal handlers.

pub(crate) mod client_files;
pub mod dirs;
pub(super) mod local_disk;
pub(crate) mod local_pki;
pub(crate) mod signals;
pub mod timer;
