//! Ports that do not respond at all.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::transport::silence::{Silence, SilenceLimits};
use crate::transport::{Responsiveness, lock};

/// TCP sends two packets within `short`. `shortest` covers a round trip to anywhere.
const SILENCE_LIMITS: SilenceLimits =
    SilenceLimits { short: Duration::from_millis(1500), shortest: Duration::from_millis(300) };

/// What is known about the responsiveness of ports, by `name:port`.
#[derive(Default)]
pub struct SilentPorts {
    silences: Mutex<HashMap<String, Silence>>,
    responsiveness: Mutex<HashMap<String, Responsiveness>>,
}

impl SilentPorts {
    /// Records that a response is expected from the port. Returns the timeout for connecting, `full` at most.
    pub(super) fn start_attempt(&self, authority: &str, full: Duration) -> Duration {
        let mut silences = lock(&self.silences);
        let silence = silences.entry(authority.to_owned()).or_default();
        let now = Instant::now();
        let timeout = silence.timeout(full, SILENCE_LIMITS, now);
        silence.record_attempt(now);

        match self.responsiveness(authority) {
            Responsiveness::Awaited | Responsiveness::Slow => full,
            _ => timeout,
        }
    }

    pub(super) fn responsiveness(&self, authority: &str) -> Responsiveness {
        lock(&self.responsiveness).get(authority).copied().unwrap_or_default()
    }

    pub(super) fn set_responsiveness(&self, authority: String, responsiveness: Responsiveness) {
        lock(&self.responsiveness).insert(authority, responsiveness);
    }

    pub(super) fn record_response(&self, authority: &str) {
        lock(&self.silences).remove(authority);

        // The host is back, so the report of its peers is outdated.
        if self.responsiveness(authority) == Responsiveness::LostByPeers {
            lock(&self.responsiveness).remove(authority);
        }
    }

    pub(super) fn record_failure(&self, authority: &str) {
        if let Some(silence) = lock(&self.silences).get_mut(authority) {
            silence.record_failure(Instant::now());
        }
    }

    /// For how long the port has not responded. A port that is known to be slow does not count as silent.
    pub fn silent_for(&self, authority: &str) -> Duration {
        if self.responsiveness(authority) == Responsiveness::Slow {
            return Duration::ZERO;
        }

        let silences = lock(&self.silences);
        silences.get(authority).map_or(Duration::ZERO, |silence| silence.silent_for(Instant::now()))
    }
}
