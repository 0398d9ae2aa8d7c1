//! Stops a command that does not work with etcd 2, as soon as one of its own queries finds that version.
//!
//! A check in advance would cost every command on every cluster a round trip, and a timeout during an outage.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::watch;

use crate::cluster::version::Version;

/// A member that runs etcd 2, or has it installed.
#[derive(Clone, Debug)]
pub struct Sighting {
    /// The host or endpoint.
    pub place: String,
    pub version: Version,
}

/// Shared by a command and its transports.
#[derive(Clone, Debug, Default)]
pub struct Etcd2Gate {
    sighting: watch::Sender<Option<Sighting>>,
    has_changed: Arc<AtomicBool>,
}

impl Etcd2Gate {
    /// A command that has begun to make changes is never cancelled. Its own guards apply from then on.
    pub fn note_change(&self) {
        self.has_changed.store(true, Ordering::Relaxed);
    }

    /// Does not return if the command is to be refused, so that it cannot act on the response.
    pub async fn stop_command(&self, sighting: Sighting) {
        if self.has_changed.load(Ordering::Relaxed) {
            return;
        }
        self.sighting.send_replace(Some(sighting));
        pending::<()>().await;
    }

    /// Resolves once the command is stopped.
    pub async fn wait_for_sighting(&self) -> Sighting {
        let mut receiver = self.sighting.subscribe();
        loop {
            if let Some(sighting) = receiver.borrow_and_update().clone() {
                return sighting;
            }
            // This cannot fail, because `self` has the sender.
            let _ = receiver.changed().await;
        }
    }
}
