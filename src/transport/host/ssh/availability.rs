//! How long to wait for a host, given how it has responded so far.

use std::time::{Duration, Instant};

use crate::transport::SILENCE_THRESHOLD;
use crate::transport::silence::{Silence, SilenceLimits};

/// ssh makes a connection in much less than a second, a busy host in a few.
const SILENCE_LIMITS: SilenceLimits =
    SilenceLimits { short: Duration::from_secs(3), shortest: Duration::from_millis(500) };
/// When etcd's port on the host has not responded for this long, the ssh port is probed.
const PROBE_AFTER: Duration = Duration::from_millis(300);
/// How long the ssh port is probed, and how long if it has just ignored other probes.
const PROBE_TIMEOUT: Duration = Duration::from_millis(700);
const REPEATED_PROBE_TIMEOUT: Duration = Duration::from_millis(150);
/// For this time the result of an attempt also applies to later callers.
pub(super) const RESULT_LIFETIME: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Availability {
    silence: Silence,
    probe: PortState,
}

/// Whether the port for ssh responds at all, however long a login takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum PortState {
    #[default]
    NotProbed,
    Reachable,
    Unreachable(Instant),
}

impl Availability {
    pub(super) fn shorten_if_silent(&self, timeout: Duration) -> Duration {
        self.silence.timeout(timeout, SILENCE_LIMITS, Instant::now())
    }

    /// Neither etcd's port nor, a moment ago, the ssh port has responded, so callers stop waiting.
    pub(super) fn is_unreachable(&self, etcd_silence: Duration) -> bool {
        let has_probe_failed = matches!(self.probe, PortState::Unreachable(at) if at.elapsed() < RESULT_LIFETIME);
        has_probe_failed && etcd_silence >= SILENCE_THRESHOLD
    }

    pub(super) fn needed_probe_time(&self, etcd_silence: Duration) -> Option<Duration> {
        if etcd_silence < PROBE_AFTER || self.is_unreachable(etcd_silence) {
            return None;
        }
        match self.probe {
            PortState::NotProbed => Some(PROBE_TIMEOUT),
            PortState::Unreachable(_) => Some(REPEATED_PROBE_TIMEOUT),
            PortState::Reachable => None,
        }
    }

    pub(super) fn record_probe(&mut self, has_responded: bool) {
        self.probe = if has_responded { PortState::Reachable } else { PortState::Unreachable(Instant::now()) };
    }

    pub(super) fn record_attempt(&mut self) {
        self.silence.record_attempt(Instant::now());
    }

    pub(super) fn record_response(&mut self) {
        *self = Self::default();
    }

    pub(super) fn record_failure(&mut self) {
        self.silence.record_failure(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_is_unreachable_without_etcd_and_ssh() {
        let mut availability = Availability::default();
        assert_eq!(
            availability.needed_probe_time(Duration::ZERO),
            None,
            "a caller that waits for a slow login is left alone"
        );
        assert_eq!(availability.needed_probe_time(PROBE_AFTER), Some(PROBE_TIMEOUT));
        availability.record_probe(false);
        assert!(!availability.is_unreachable(PROBE_AFTER), "etcd's port may still answer");
        assert!(
            availability.is_unreachable(SILENCE_THRESHOLD)
                && availability.needed_probe_time(SILENCE_THRESHOLD).is_none()
        );
        assert!(!availability.is_unreachable(Duration::ZERO), "its etcd has answered");
        availability.probe = PortState::Unreachable(Instant::now().checked_sub(RESULT_LIFETIME).unwrap());
        assert!(!availability.is_unreachable(SILENCE_THRESHOLD), "it may have come back");
        assert_eq!(availability.needed_probe_time(SILENCE_THRESHOLD), Some(REPEATED_PROBE_TIMEOUT));
        availability.record_probe(true);
        assert!(
            !availability.is_unreachable(SILENCE_THRESHOLD)
                && availability.needed_probe_time(SILENCE_THRESHOLD).is_none()
        );
    }
}
