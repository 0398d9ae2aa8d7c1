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
const PROBE: Duration = Duration::from_millis(700);
const PROBE_AGAIN: Duration = Duration::from_millis(150);
/// For this time the result of an attempt also applies to later callers.
pub(super) const FRESH: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Availability {
    silence: Silence,
    probe: PortState,
}

/// Whether the port for ssh responds at all, however long a login takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum PortState {
    #[default]
    NotYet,
    Reachable,
    Unreachable(Instant),
}

impl Availability {
    /// The time limit of an attempt. `going_on`: another attempt is still running, and may be about to succeed.
    pub(super) fn timeout(&self, timeout: Duration, going_on: bool) -> Duration {
        if going_on {
            return timeout;
        }
        self.silence.timeout(timeout, SILENCE_LIMITS, Instant::now())
    }

    /// Neither etcd's port nor, a moment ago, the ssh port has responded: callers stop waiting. `etcd_silence`: for how long etcd's port on the
    /// host has not responded.
    pub(super) fn is_unreachable(&self, etcd_silence: Duration) -> bool {
        let unanswered = matches!(self.probe, PortState::Unreachable(at) if at.elapsed() < FRESH);
        unanswered && etcd_silence >= SILENCE_THRESHOLD
    }

    /// How long to probe the ssh port; `None`: no probe is needed.
    pub(super) fn probe_time(&self, etcd_silence: Duration) -> Option<Duration> {
        if etcd_silence < PROBE_AFTER || self.is_unreachable(etcd_silence) {
            return None;
        }
        match self.probe {
            PortState::NotYet => Some(PROBE),
            PortState::Unreachable(_) => Some(PROBE_AGAIN),
            PortState::Reachable => None,
        }
    }

    pub(super) fn probed(&mut self, answered: bool) {
        self.probe = if answered { PortState::Reachable } else { PortState::Unreachable(Instant::now()) };
    }

    /// A connection is being made.
    pub(super) fn attempt_started(&mut self) {
        self.silence.attempt_started(Instant::now());
    }

    pub(super) fn record_response(&mut self) {
        *self = Self::default();
    }

    pub(super) fn attempt_failed(&mut self) {
        self.silence.attempt_failed(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_is_unreachable_without_etcd_and_ssh() {
        let mut availability = Availability::default();
        assert_eq!(availability.probe_time(Duration::ZERO), None, "a caller that waits for a slow login is left alone");
        assert_eq!(availability.probe_time(PROBE_AFTER), Some(PROBE));
        availability.probed(false);
        assert!(!availability.is_unreachable(PROBE_AFTER), "etcd's port may still answer");
        assert!(availability.is_unreachable(SILENCE_THRESHOLD) && availability.probe_time(SILENCE_THRESHOLD).is_none());
        assert!(!availability.is_unreachable(Duration::ZERO), "its etcd has answered");
        availability.probe = PortState::Unreachable(Instant::now().checked_sub(FRESH).unwrap());
        assert!(!availability.is_unreachable(SILENCE_THRESHOLD), "it may have come back");
        assert_eq!(availability.probe_time(SILENCE_THRESHOLD), Some(PROBE_AGAIN));
        availability.probed(true);
        assert!(
            !availability.is_unreachable(SILENCE_THRESHOLD) && availability.probe_time(SILENCE_THRESHOLD).is_none()
        );
    }
}
