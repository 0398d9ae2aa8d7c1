//! Decides how long to wait for an expectation. The timeout is extended while there is progress. The wait ends early if
//! progress stalls or the expected state becomes unreachable.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::conditions::{CheckFailure, Conditions};
use super::{CallExecutor, add_duration};
use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::cluster::model::Model;
use crate::engine::registry;
use crate::engine::run::watchdog::{DeadEnd, Dependencies};
use crate::op::{Observations, Query};
use crate::step::StepContext;
use crate::step::condition::WaitProgress;
use crate::step::condition::progress::{Obstacle, Outlook};

/// How long to wait for systemd to restart a crashed etcd.
const EXIT_GRACE: Duration = Duration::from_secs(15);
/// Replaces `EXIT_GRACE` if the cause is permanent. It is not zero, because the log may predate a queued start.
const FATAL_EXIT_GRACE: Duration = Duration::from_secs(5);
/// A running etcd counts as stuck if a permanent cause has lasted this long without any progress.
const STUCK_TIMEOUT: Duration = Duration::from_secs(20);
/// The longest time without progress, or without a response from a host.
pub(super) const STALL_TIMEOUT: Span = Span::seconds(120);
/// With steady progress a wait ends after this multiple of its time limit.
const MAX_TIMEOUT_FACTOR: u32 = 12;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Tracks the progress and the deadlines of one wait.
pub(super) struct WaitTracker {
    timeout: Span,
    began: Timestamp,
    /// The highest value of each progress measure, keyed by condition index and measure index.
    highest: BTreeMap<(usize, usize), u64>,
    /// When a measure last exceeded its highest value.
    last_progress_at: Timestamp,
    /// Since when an obstacle keeps the expected state from being reached.
    blocked_since: Option<Timestamp>,
    /// The results of the last progress queries.
    progress_observations: Observations,
    progress_queried_at: Timestamp,
}

struct UnmetCondition {
    /// The position in the call's `expect` list.
    index: usize,
    /// `None` if the condition reports no progress.
    progress: Option<WaitProgress>,
}

/// Why a wait ends without the expected state.
#[derive(Clone, Copy, Debug, PartialEq)]
enum WaitFailure {
    Blocked,
    NoProgress(Span),
    Timeout(Span),
    TooSlow(Span),
}

impl WaitFailure {
    /// `goal` describes the expected state, and `saw` the last observed state.
    fn to_check_failure(self, goal: &str, saw: &str, obstacle: Option<&Obstacle>) -> CheckFailure {
        let ended = match self {
            Self::Blocked => "stopped waiting".to_owned(),
            Self::NoProgress(silence) => format!("no progress for {silence} while waiting"),
            Self::Timeout(within) => format!("timed out after {within} while waiting"),
            Self::TooSlow(within) => {
                format!("still not finished after {MAX_TIMEOUT_FACTOR} times the timeout of {within} while waiting")
            }
        };

        let reason = match obstacle {
            Some(obstacle) if self == Self::Blocked => obstacle.text.clone(),
            Some(obstacle) => format!("{saw}. {}", obstacle.text),
            None => saw.to_owned(),
        };
        let hint = obstacle.map_or_else(|| etcdops("health").into(), |obstacle| obstacle.hint.clone());
        CheckFailure { message: format!("{ended} until {goal}: {reason}"), hint: Some(hint) }
    }
}

fn worst_obstacle(unmet: &[UnmetCondition]) -> Option<&Obstacle> {
    let obstacles = unmet.iter().filter_map(|condition| condition.progress.as_ref()?.obstacle.as_ref());
    obstacles.max_by_key(|obstacle| obstacle.outlook)
}

/// The longest stall timeout of the conditions. Returns `None` if any has none, so that the whole time limit applies.
fn longest_stall_timeout(unmet: &[UnmetCondition]) -> Option<Span> {
    let mut longest = Span::default();
    for condition in unmet {
        longest = longest.max(condition.progress.as_ref()?.stall_timeout?);
    }
    Some(longest)
}

/// The status line of a wait that continues.
fn describe_progress(saw: &str, unmet: &[UnmetCondition]) -> String {
    if let Some(obstacle) = worst_obstacle(unmet)
        && obstacle.outlook != Outlook::Unknown
    {
        return obstacle.text.clone();
    }

    let mut line = saw.to_owned();
    for message in unmet.iter().filter_map(|condition| condition.progress.as_ref()?.message.as_ref()) {
        line.push_str(&format!("; {message}"));
    }
    line
}

impl WaitTracker {
    pub(super) fn new(timeout: Span, now: Timestamp) -> Self {
        Self {
            timeout,
            began: now,
            highest: BTreeMap::new(),
            last_progress_at: now,
            blocked_since: None,
            progress_observations: Observations::default(),
            progress_queried_at: now,
        }
    }

    /// Returns `Some` if the wait must end.
    fn check_deadlines(&mut self, now: Timestamp, unmet: &[UnmetCondition]) -> Option<WaitFailure> {
        self.record_progress(now, unmet);

        let outlook = worst_obstacle(unmet).map(|obstacle| obstacle.outlook);
        if outlook >= Some(Outlook::Stuck) {
            let since = *self.blocked_since.get_or_insert(now);
            let deadline = match outlook {
                Some(Outlook::CannotRun) => add_duration(since, FATAL_EXIT_GRACE),
                Some(Outlook::Exited) => add_duration(since, EXIT_GRACE),
                _ => add_duration(since.max(self.last_progress_at), STUCK_TIMEOUT),
            };
            if now >= deadline {
                return Some(WaitFailure::Blocked);
            }
        } else {
            self.blocked_since = None;
        }

        self.check_timeout(now, longest_stall_timeout(unmet))
    }

    fn check_timeout(&self, now: Timestamp, stall_timeout: Option<Span>) -> Option<WaitFailure> {
        let timeout = self.timeout;
        let has_stalled_for = |length: Span| now >= add_duration(self.last_progress_at, length.0);

        // Before the timeout, only a stall ends the wait.
        if now < add_duration(self.began, timeout.0) {
            let stall_timeout = stall_timeout?;
            return has_stalled_for(stall_timeout).then_some(WaitFailure::NoProgress(stall_timeout));
        }

        // After it, the wait continues while there is progress, up to a hard limit.
        if has_stalled_for(stall_timeout.unwrap_or(STALL_TIMEOUT).min(timeout)) {
            return Some(WaitFailure::Timeout(timeout));
        }
        let hard_limit = add_duration(self.began, timeout.0.saturating_mul(MAX_TIMEOUT_FACTOR));
        (now >= hard_limit).then_some(WaitFailure::TooSlow(timeout))
    }

    fn record_progress(&mut self, now: Timestamp, unmet: &[UnmetCondition]) {
        for condition in unmet {
            let Some(progress) = &condition.progress else { continue };
            for (index, counter) in progress.counters.iter().enumerate() {
                let highest = self.highest.entry((condition.index, index)).or_default();
                if let Some(value) = *counter
                    && value > *highest
                {
                    *highest = value;
                    self.last_progress_at = now;
                }
            }
        }
    }
}

impl CallExecutor<'_, '_, '_> {
    /// Returns a status line if the wait should continue, and an error otherwise. `saw` says why the expectations are
    /// unmet.
    pub(super) async fn check_progress(
        &mut self,
        tracker: &mut WaitTracker,
        conditions: &Conditions,
        observations: &Observations,
        earlier: Option<&Observations>,
        saw: &str,
    ) -> Result<String, CheckFailure> {
        let now = self.driver.transport.timeout_clock();
        let context = self.context();

        // Most waits end within seconds and need no progress queries.
        if now >= add_duration(tracker.progress_queried_at, PROGRESS_INTERVAL) {
            let request_progress = |watched: &Observations| {
                for condition in &conditions.0 {
                    drop(condition.progress(&context, observations, watched));
                }
            };
            let ((), watched) = self.driver.observe(request_progress).await;
            tracker.progress_observations = watched;
            tracker.progress_queried_at = now;
        }

        let mut unmet = Vec::new();
        for (index, condition) in conditions.0.iter().enumerate() {
            if condition.evaluate(&context, observations, earlier).is_err() {
                let progress = condition.progress(&context, observations, &tracker.progress_observations);
                unmet.push(UnmetCondition { index, progress });
            }
        }

        let is_unreachable = |host: &String| {
            [Query::service(host), Query::unit(host)].iter().any(|query| observations.has_failed(query))
        };
        let needs = |model: &Model| Dependencies {
            host: self.call.host.clone().filter(is_unreachable),
            members: unmet.iter().flat_map(|one| conditions.0[one.index].awaited_hosts(&context, model)).collect(),
            quorum: observations.has(&Query::Cluster),
        };
        if let Some(DeadEnd { reason, hint }) = self.watchdog.check(needs).await {
            let obstacle = Obstacle { text: reason, hint, outlook: Outlook::CannotRun };
            let goal = self.describe_goal(conditions, &unmet, &context);
            return Err(WaitFailure::Blocked.to_check_failure(&goal, saw, Some(&obstacle)));
        }

        if let Some(failure) = tracker.check_deadlines(now, &unmet) {
            let goal = self.describe_goal(conditions, &unmet, &context);
            return Err(failure.to_check_failure(&goal, saw, worst_obstacle(&unmet)));
        }

        Ok(describe_progress(saw, &unmet))
    }

    /// Prefers the plan's wording, which names a new member by its host rather than its ID.
    fn describe_goal(&self, conditions: &Conditions, unmet: &[UnmetCondition], context: &StepContext<'_>) -> String {
        let mut goals = Vec::new();
        for &UnmetCondition { index, .. } in unmet {
            let planned = self.call.expect.get(index).and_then(|named| registry::build_condition(named).ok());
            goals.push(planned.as_ref().unwrap_or(&conditions.0[index]).describe(context));
        }
        goals.join(" and ")
    }
}
