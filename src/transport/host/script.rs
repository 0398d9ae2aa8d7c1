//! The shell functions that carry calls to hosts. Those of an operation are next to it, in `op/host`.

/// Runs in `sh -c` on the host, and reads the other scripts from its input.
pub(super) const BOOTSTRAP: &str = include_str!("script/bootstrap.sh");
/// The beginning of every script.
pub(super) const COMMON: &str = include_str!("script/common.sh");
pub(super) const COMPRESSION: &str = include_str!("script/compression.sh");
pub(super) const MULTIPLEXER: &str = include_str!("script/multiplexer.sh");
pub(super) const REVERT_TIMER: &str = include_str!("script/lease.sh");
pub(super) const RECEIVE: &str = include_str!("script/receive.sh");
