//! Decides how long to wait for an expectation. The timeout is extended while there is progress. The wait ends early if
//! progress stalls or the expected state becomes unreachable.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::conditions::{CheckFailure, Conditions};
use super::{CallExecutor, add_duration};
use crate::base::duration::Span;
use crate::cluster::model::Model;
use crate::engine::registry;
use crate::engine::run::watchdog::{DeadEnd, Dependencies};
use crate::op::{Observations, Query};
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
    /// The results of the last progress queries, and when they ran.
    progress_observations: (Observations, Timestamp),
}

/// The unmet conditions: the index of each, and its progress if it reports any.
type UnmetConditions = Vec<(usize, Option<WaitProgress>)>;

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
        let hint = obstacle.map_or_else(|| "etcdops health".to_owned(), |obstacle| obstacle.hint.clone());
        CheckFailure { message: format!("{ended} until {goal}: {reason}"), hint: Some(hint) }
    }
}

fn worst_obstacle(reports: &UnmetConditions) -> Option<&Obstacle> {
    let obstacles = reports.iter().filter_map(|(_, progress)| progress.as_ref()?.obstacle.as_ref());
    obstacles.max_by_key(|obstacle| obstacle.outlook)
}

impl WaitTracker {
    pub(super) fn new(timeout: Span, now: Timestamp) -> Self {
        Self {
            timeout,
            began: now,
            highest: BTreeMap::new(),
            last_progress_at: now,
            blocked_since: None,
            progress_observations: (Observations::default(), now),
        }
    }

    /// Returns `Some` if the wait must end.
    fn check_deadlines(&mut self, now: Timestamp, reports: &UnmetConditions) -> Option<WaitFailure> {
        self.record_progress(now, reports);
        let outlook = worst_obstacle(reports).map(|obstacle| obstacle.outlook);
        let is_blocked = outlook >= Some(Outlook::Stuck);
        self.blocked_since = is_blocked.then(|| self.blocked_since.unwrap_or(now));
        let deadline = self.blocked_since.map(|since| match outlook {
            Some(Outlook::CannotRun) => add_duration(since, FATAL_EXIT_GRACE),
            Some(Outlook::Exited) => add_duration(since, EXIT_GRACE),
            _ => add_duration(since.max(self.last_progress_at), STUCK_TIMEOUT),
        });
        if deadline.is_some_and(|deadline| now >= deadline) {
            return Some(WaitFailure::Blocked);
        }
        let within = self.timeout;
        // If a condition reports no progress, the whole time limit applies.
        let mut all = reports.iter().map(|(_, progress)| progress.as_ref());
        let silence = all.try_fold(Span::default(), |most, one| Some(most.max(one?.stall_timeout?)));
        let no_growth_for = |length: Span| now >= add_duration(self.last_progress_at, length.0);
        if now < add_duration(self.began, within.0) {
            silence.filter(|silence| no_growth_for(*silence)).map(WaitFailure::NoProgress)
        } else if no_growth_for(silence.unwrap_or(STALL_TIMEOUT).min(within)) {
            Some(WaitFailure::Timeout(within))
        } else {
            (now >= add_duration(self.began, within.0.saturating_mul(MAX_TIMEOUT_FACTOR)))
                .then_some(WaitFailure::TooSlow(within))
        }
    }

    fn record_progress(&mut self, now: Timestamp, reports: &UnmetConditions) {
        for (condition, progress) in reports {
            let measures = progress.iter().flat_map(|progress| &progress.counters);
            for (index, measure) in measures.enumerate() {
                let highest = self.highest.entry((*condition, index)).or_default();
                if let Some(measure) = measure.filter(|measure| measure > highest) {
                    *highest = measure;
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
        let now = self.driver.transport.now();
        let context = self.context();
        // Most waits end within seconds and need no progress queries.
        if now >= add_duration(tracker.progress_observations.1, PROGRESS_INTERVAL) {
            let watch = |watched: &Observations| {
                conditions.0.iter().for_each(|one| drop(one.progress(&context, observations, watched)));
            };
            tracker.progress_observations = (self.driver.observe(watch).await.1, now);
        }
        let unmet =
            conditions.0.iter().enumerate().filter(|(_, one)| one.evaluate(&context, observations, earlier).is_err());
        let reports: UnmetConditions = unmet
            .map(|(index, one)| (index, one.progress(&context, observations, &tracker.progress_observations.0)))
            .collect();
        let needs = |model: &Model| Dependencies {
            host: self.call.host.clone().filter(|host| observations.has_failed(&Query::service(host))),
            members: reports
                .iter()
                .flat_map(|(index, _)| conditions.0[*index].awaited_hosts(&context, model))
                .collect(),
            quorum: observations.has(&Query::Cluster),
        };
        let dead_end = self.watchdog.check(needs).await;
        let dead_end =
            dead_end.map(|DeadEnd { reason, hint }| Obstacle { text: reason, hint, outlook: Outlook::CannotRun });
        let obstacle = dead_end.as_ref().or_else(|| worst_obstacle(&reports));
        let end = if dead_end.is_some() { Some(WaitFailure::Blocked) } else { tracker.check_deadlines(now, &reports) };
        if let Some(end) = end {
            // Use the plan's wording, which names a new member by its host rather than its ID.
            let planned = |index: usize| registry::build_condition(self.call.expect.get(index)?).ok();
            let goal = |index: usize| planned(index).as_ref().unwrap_or(&conditions.0[index]).describe(&context);
            let goals: Vec<String> = reports.iter().map(|(index, _)| goal(*index)).collect();
            return Err(end.to_check_failure(&goals.join(" and "), saw, obstacle));
        }
        if let Some(known) = obstacle.filter(|obstacle| obstacle.outlook != Outlook::Unknown) {
            return Ok(known.text.clone());
        }
        let messages = reports.iter().filter_map(|(_, one)| Some(format!("; {}", one.as_ref()?.message.as_ref()?)));
        Ok(format!("{saw}{}", messages.collect::<String>()))
    }
}
