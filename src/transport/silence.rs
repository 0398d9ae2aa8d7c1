//! Time limits for hosts that do not respond: they delay their callers once, and after that only briefly.

use std::time::{Duration, Instant};

/// If the last attempt failed within this time, the next one gets the shortest limit.
const JUST_NOW: Duration = Duration::from_secs(15);
/// After this time a host is treated as if it had not been tried.
const MEMORY: Duration = Duration::from_secs(60);

/// The time limits for a host that has not responded before.
#[derive(Clone, Copy, Debug)]
pub(super) struct SilenceLimits {
    /// After this time without a response a host counts as silent. Also the limit for the next attempt.
    pub(super) short: Duration,
    /// The limit right after another failed attempt.
    pub(super) shortest: Duration,
}

/// Since when a host has not responded, and when the last attempt failed. Attempts that are still running count, too.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Silence(Option<(Instant, Instant)>);

impl Silence {
    /// The time limit of an attempt, `full` at most.
    pub(super) fn timeout(&self, full: Duration, limits: SilenceLimits, now: Instant) -> Duration {
        match self.0 {
            Some((_, last)) if self.silent_for(now) >= limits.short => {
                let lately = now.saturating_duration_since(last) < JUST_NOW;
                full.min(if lately { limits.shortest } else { limits.short })
            }
            _ => full,
        }
    }

    /// For how long the host has not responded; zero if that began too long ago.
    pub(super) fn silent_for(&self, now: Instant) -> Duration {
        let since = self.0.map(|(since, _)| now.saturating_duration_since(since));
        since.filter(|lasted| *lasted < MEMORY).unwrap_or_default()
    }

    /// An attempt begins: a response is expected from now on, unless one was expected before.
    pub(super) fn attempt_started(&mut self, now: Instant) {
        if self.0.is_none_or(|(since, _)| now.saturating_duration_since(since) >= MEMORY) {
            self.0 = Some((now, now));
        }
    }

    /// An attempt failed.
    pub(super) fn attempt_failed(&mut self, now: Instant) {
        if let Some((_, last)) = &mut self.0 {
            *last = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: Duration = Duration::from_secs(8);
    const LIMITS: SilenceLimits =
        SilenceLimits { short: Duration::from_millis(1500), shortest: Duration::from_millis(300) };

    #[test]
    fn only_silent_hosts_get_a_shorter_limit() {
        let begin = Instant::now();
        let at = |seconds| begin + Duration::from_secs(seconds);
        let mut silence = Silence::default();
        assert_eq!(silence.timeout(FULL, LIMITS, at(9)), FULL, "nothing was tried");
        let mut tried = |seconds, came_to_nothing| {
            let limits = silence.timeout(FULL, LIMITS, at(seconds));
            silence.attempt_started(at(seconds));
            if came_to_nothing {
                silence.attempt_failed(at(seconds));
            }
            limits
        };
        assert_eq!(tried(0, false), FULL);
        assert_eq!(tried(1, false), FULL, "the first attempt may still be running");
        assert_eq!(tried(3, false), LIMITS.shortest);
        assert_eq!(tried(20, true), LIMITS.short);
        assert_eq!(tried(30, false), LIMITS.shortest, "it was silent again");
        assert_eq!(tried(61, false), FULL, "after a minute it is tried as at first");
        assert_eq!(tried(64, false), LIMITS.shortest);
    }
}
