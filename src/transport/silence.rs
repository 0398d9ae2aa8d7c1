//! Time limits for hosts that do not respond: they delay their callers once, and after that only briefly.

use std::time::{Duration, Instant};

/// If the last attempt failed within this time, the next one gets the shortest limit.
const RECENT_FAILURE: Duration = Duration::from_secs(15);
/// After this time a host is treated as if it had not been tried.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// The time limits for a host that has not responded before.
#[derive(Clone, Copy, Debug)]
pub(super) struct SilenceLimits {
    /// After this time without a response a host counts as silent. Also the limit for the next attempt.
    pub(super) short: Duration,
    /// The limit right after another failed attempt.
    pub(super) shortest: Duration,
}

/// For how long a host has not responded. Attempts that are still running count, too.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Silence(Option<SilentPeriod>);

#[derive(Clone, Copy, Debug)]
struct SilentPeriod {
    since: Instant,
    /// The same as `since` until an attempt has failed.
    last_failure: Instant,
}

impl Silence {
    /// The time limit of an attempt, `full` at most.
    pub(super) fn timeout(&self, full: Duration, limits: SilenceLimits, now: Instant) -> Duration {
        match self.0 {
            Some(period) if self.silent_for(now) >= limits.short => {
                let has_just_failed = now.saturating_duration_since(period.last_failure) < RECENT_FAILURE;
                full.min(if has_just_failed { limits.shortest } else { limits.short })
            }
            _ => full,
        }
    }

    /// For how long the host has not responded. Zero if that began too long ago.
    pub(super) fn silent_for(&self, now: Instant) -> Duration {
        let elapsed = self.0.map(|period| now.saturating_duration_since(period.since));
        elapsed.filter(|elapsed| *elapsed < FORGET_AFTER).unwrap_or_default()
    }

    /// A response is expected from now on, unless one was expected before.
    pub(super) fn record_attempt(&mut self, now: Instant) {
        if self.0.is_none_or(|period| now.saturating_duration_since(period.since) >= FORGET_AFTER) {
            self.0 = Some(SilentPeriod { since: now, last_failure: now });
        }
    }

    pub(super) fn record_failure(&mut self, now: Instant) {
        if let Some(period) = &mut self.0 {
            period.last_failure = now;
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
        let mut attempt = |seconds, fails| {
            let timeout = silence.timeout(FULL, LIMITS, at(seconds));
            silence.record_attempt(at(seconds));
            if fails {
                silence.record_failure(at(seconds));
            }
            timeout
        };
        assert_eq!(attempt(0, false), FULL);
        assert_eq!(attempt(1, false), FULL, "the first attempt may still be running");
        assert_eq!(attempt(3, false), LIMITS.shortest);
        assert_eq!(attempt(20, true), LIMITS.short);
        assert_eq!(attempt(30, false), LIMITS.shortest, "it was silent again");
        assert_eq!(attempt(61, false), FULL, "after a minute it is tried as at first");
        assert_eq!(attempt(64, false), LIMITS.shortest);
    }
}
