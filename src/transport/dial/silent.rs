//! Ports that do not respond at all.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::transport::silence::{Silence, SilenceLimits};
use crate::transport::{Responsiveness, lock};

/// TCP sends two packets within `short`. `shortest` covers a round trip to anywhere.
const SILENCE_LIMITS: SilenceLimits =
    SilenceLimits { short: Duration::from_millis(1500), shortest: Duration::from_millis(300) };

/// By `name:port`.
#[derive(Default)]
pub struct Silent {
    ports: Mutex<HashMap<String, Silence>>,
    awaited: Mutex<HashMap<String, Responsiveness>>,
}

impl Silent {
    /// The time limit for connecting to a port, `full` at most. From now on a response is expected from it.
    pub(super) fn timeout(&self, authority: &str, full: Duration) -> Duration {
        let mut all = lock(&self.ports);
        let silence = all.entry(authority.to_owned()).or_default();
        let now = Instant::now();
        let timeout = silence.timeout(full, SILENCE_LIMITS, now);
        silence.attempt_started(now);

        match self.responsiveness(authority) {
            Responsiveness::Awaited | Responsiveness::Slow => full,
            _ => timeout,
        }
    }

    pub(super) fn responsiveness(&self, authority: &str) -> Responsiveness {
        lock(&self.awaited).get(authority).copied().unwrap_or_default()
    }

    pub(super) fn set_responsiveness(&self, authority: String, responsiveness: Responsiveness) {
        lock(&self.awaited).insert(authority, responsiveness);
    }

    pub(super) fn record_response(&self, authority: &str) {
        lock(&self.ports).remove(authority);

        // The host is back, so the report of its peers is outdated.
        if self.responsiveness(authority) == Responsiveness::LostByPeers {
            lock(&self.awaited).remove(authority);
        }
    }

    pub(super) fn attempt_failed(&self, authority: &str) {
        if let Some(silence) = lock(&self.ports).get_mut(authority) {
            silence.attempt_failed(Instant::now());
        }
    }

    /// For how long the port has not responded. A port that is known to be slow does not count as silent.
    pub fn silent_for(&self, authority: &str) -> Duration {
        if self.responsiveness(authority) == Responsiveness::Slow {
            return Duration::ZERO;
        }

        let all = lock(&self.ports);
        all.get(authority).map_or(Duration::ZERO, |silence| silence.silent_for(Instant::now()))
    }
}
