//! Shells that have replied and wait for another script, which then needs neither a login nor sudo.

use std::sync::Mutex;

use super::wire::Pipes;
use crate::transport::lock;

/// A shell is started only if none is idle, so a host has at most `MAX_CONCURRENT_CALLS` of them.
#[derive(Default)]
pub(super) struct Idle(Mutex<Vec<Pipes>>);

impl Idle {
    /// The shell that was used last. It may have ended since, which the next script reveals.
    pub(super) fn take(&self) -> Option<Pipes> {
        lock(&self.0).pop()
    }

    pub(super) fn keep(&self, shell: Option<Pipes>) {
        lock(&self.0).extend(shell);
    }

    pub(super) fn end(&self) {
        lock(&self.0).clear();
    }
}
