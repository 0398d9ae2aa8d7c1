//! Ports that do not respond at all.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::transport::lock;
use crate::transport::silence::{Silence, SilenceLimits};

/// TCP sends two packets within `short`. `shortest` covers a round trip to anywhere.
const SILENCE_LIMITS: SilenceLimits =
    SilenceLimits { short: Duration::from_millis(1500), shortest: Duration::from_millis(300) };

/// By `name:port`.
#[derive(Default)]
pub struct Silent(Mutex<HashMap<String, Silence>>);

impl Silent {
    /// The time limit for connecting to a port, `full` at most. From now on a response is expected from it.
    pub(super) fn timeout(&self, authority: &str, full: Duration) -> Duration {
        let mut all = lock(&self.0);
        let (silence, now) = (all.entry(authority.to_owned()).or_default(), Instant::now());
        let timeout = silence.timeout(full, SILENCE_LIMITS, now);
        silence.attempt_started(now);
        timeout
    }

    pub(super) fn record_response(&self, authority: &str) {
        lock(&self.0).remove(authority);
    }

    pub(super) fn attempt_failed(&self, authority: &str) {
        if let Some(silence) = lock(&self.0).get_mut(authority) {
            silence.attempt_failed(Instant::now());
        }
    }

    /// For how long the port has not responded.
    pub fn silent_for(&self, authority: &str) -> Duration {
        let all = lock(&self.0);
        all.get(authority).map_or(Duration::ZERO, |silence| silence.silent_for(Instant::now()))
    }
}
