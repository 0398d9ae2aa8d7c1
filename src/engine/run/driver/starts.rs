//! Lets the calls of a step share one copy of the journal. Every host needs the start record of a call before the call is
//! made, and the calls of a step are ready at nearly the same time.

use std::time::Duration;

use tokio::sync::watch;

use super::Driver;

/// The longest wait for the other calls. The guards of the waiting call age meanwhile, so it is no longer than a copy
/// over a slow link.
const MAX_WAIT: Duration = Duration::from_millis(200);

/// Tracks the calls that are about to record their start.
#[derive(Default)]
pub(super) struct Preparations(watch::Sender<()>);

/// A call counts as about to record its start until it drops this value.
pub(in crate::engine::run) struct Preparation {
    _receiver: watch::Receiver<()>,
}

impl Preparations {
    pub(super) fn begin(&self) -> Preparation {
        Preparation { _receiver: self.0.subscribe() }
    }
}

impl Driver<'_, '_> {
    /// Ends the preparation of one call, and waits briefly until the other calls have ended theirs.
    pub(in crate::engine::run) async fn wait_for_other_starts(&self, own: Preparation) {
        drop(own);
        tokio::select! {
            biased;
            () = self.preparations.0.closed() => {}
            () = self.transport.pause(MAX_WAIT) => {}
        }
    }
}
