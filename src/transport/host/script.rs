//! The shell code that starts scripts on a host. The scripts themselves are in `op/host`.

/// Runs in `sh -c` on the host, and reads the other scripts from its input.
pub(super) const BOOTSTRAP: &str = include_str!("script/bootstrap.sh");
pub(super) const MULTIPLEXER: &str = include_str!("script/multiplexer.sh");
