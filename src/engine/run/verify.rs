//! Compares the cluster with the promises of the plan, after each changed member and at the end.

mod content;
mod gather;
mod judge;
mod revert;
mod writes;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;

use self::judge::{ExpectedState, Issue, NO_GRACE, Severity};
use super::driver::{Driver, Halt};
use super::executor::{ELECTION_WAIT, add_duration};
use super::next::Next;
use super::state::State;
use super::watchdog::{Dependencies, Watchdog};
use crate::base::duration::Span;
use crate::cluster::observed::Observed;
use crate::engine::event::{EventKind, RunOutcome};
use crate::engine::plan::promises::{Checkpoint, ExpectedData, InitialState, Promise, UnmetPromise};
use crate::engine::plan::types::PlannedStep;
use crate::observe::{Depth, observe};

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// The overall limit of a verification, in case new issues keep appearing.
const TIME_LIMIT: Duration = Duration::from_mins(15);
/// The interval at which the quorum is checked while a member changes.
const WATCH_INTERVAL: Duration = Duration::from_secs(3);

/// Measures how long the cluster has had no leader since the last checkpoint.
#[derive(Default)]
pub(super) struct OutageTracker(Mutex<Outages>);

#[derive(Default)]
struct Outages {
    /// When the current outage began.
    current_since: Option<Timestamp>,
    longest: Duration,
}

impl OutageTracker {
    fn lock(&self) -> MutexGuard<'_, Outages> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, observed: &Observed, now: Timestamp) {
        let mut outages = self.lock();

        // If no member responds, the problem may be this machine's network.
        let is_down = observed.member_list_known && !observed.quorum_verified && observed.leader.is_none();
        if !is_down {
            outages.current_since = None;
            return;
        }

        let since = *outages.current_since.get_or_insert(now);
        outages.longest = outages.longest.max(now.duration_since(since).unsigned_abs());
    }

    /// The broken promise, if an outage has lasted longer than an election.
    pub(super) fn take(&self) -> Option<UnmetPromise> {
        let Outages { longest, .. } = std::mem::take(&mut *self.lock());
        (longest >= ELECTION_WAIT.0).then(|| UnmetPromise {
            promise: Promise::Availability,
            promised: judge::NO_DOWNTIME.to_owned(),
            found: format!("The cluster had no leader for at least {}.", Span::seconds(longest.as_secs())),
        })
    }
}

/// The state that is kept between the rounds of one verification.
#[derive(Default)]
struct Progress {
    /// The leader's index in the first round.
    target_index: Option<u64>,
    /// Hashing reads the whole database, so it is not repeated once it has passed.
    has_data_passed: bool,
    revision: Option<u64>,
}

/// Measures how long each kind of issue has lasted without a break.
struct IssueTimer {
    first_seen: BTreeMap<(Promise, Severity), Timestamp>,
    /// All issues are overdue from this time on.
    limit: Timestamp,
}

impl IssueTimer {
    /// Starts the timers of new kinds of issues, and forgets the kinds that are gone.
    fn update(&mut self, issues: &[Issue], now: Timestamp) {
        let earlier = std::mem::take(&mut self.first_seen);
        for issue in issues {
            let kind = (issue.promise, issue.severity);
            self.first_seen.insert(kind, earlier.get(&kind).copied().unwrap_or(now));
        }
    }

    /// The first issue that may still clear. Returns `None` once any broken promise has outlasted its timeout.
    fn find_pending<'i>(&self, issues: &'i [Issue], now: Timestamp) -> Option<&'i Issue> {
        if issues.iter().any(|issue| issue.is_broken() && self.is_overdue(issue, now)) {
            return None;
        }
        issues.iter().find(|issue| !self.is_overdue(issue, now))
    }

    fn is_overdue(&self, issue: &Issue, now: Timestamp) -> bool {
        let since = self.first_seen[&(issue.promise, issue.severity)];
        now >= add_duration(since, issue.timeout.0).min(self.limit)
    }
}

/// Returns a further issue if a broken promise cannot recover, because a member or the quorum is lost.
async fn check_dead_end(watchdog: &mut Watchdog<'_, '_, '_>, issues: &[Issue]) -> Option<Issue> {
    let broken: Vec<&Issue> = issues.iter().filter(|issue| issue.is_broken()).collect();
    let &last = broken.last()?;

    let members = broken.iter().flat_map(|issue| issue.suspects.clone()).collect();
    let dead_end = watchdog.check(|_| Dependencies { host: None, members, quorum: true }).await?;
    Some(Issue { found: format!("{}.", dead_end.reason), timeout: NO_GRACE, ..last.clone() })
}

impl Driver<'_, '_> {
    /// Records the state of the cluster, unless the run has done so before its first change.
    pub(super) async fn record_baseline(&self) -> Result<(), Halt> {
        let is_recorded = self.recorder.with_state(|state| state.changes_began && state.initial.is_some());
        if !is_recorded && !self.promises.checkpoints.is_empty() {
            self.recorder.record(EventKind::Baseline { before: Box::pin(self.read_initial_state()).await })?;
        }
        Ok(())
    }

    /// Adds the data directories to the baseline if this step is about to start them for the first time.
    pub(super) async fn record_cold_start(&self, index: usize) -> Result<(), Halt> {
        if self.promises.cold_start != Some(index) {
            return Ok(());
        }

        let step = &self.plan.steps[index];
        if self.recorder.with_state(|state| state.has_record(step)) {
            return Ok(());
        }
        let Some(before) = self.recorder.with_state(|state| state.initial.clone()) else {
            return Ok(());
        };

        let is_known_from_cluster = self.promises.data == ExpectedData::Kept && before.revision.is_some();
        if before.on_disk.is_some() || is_known_from_cluster {
            return Ok(());
        }

        let on_disk = Box::pin(self.read_on_disk_state(step)).await;
        if on_disk.is_some() {
            self.recorder.record(EventKind::Baseline { before: InitialState { on_disk, ..before } })?;
        }
        Ok(())
    }

    /// The checkpoint that must pass before the run continues with `next`.
    pub(super) fn due_checkpoint(&self, state: &State, next: Next) -> Option<&Checkpoint> {
        let steps = &self.plan.steps;
        let position = match next {
            Next::Step(position) if state.is_on_track() => position,
            Next::End(RunOutcome::Done) => steps.len(),
            Next::Step(_) | Next::End(_) => return None,
        };
        let checkpoint = self.promises.checkpoints.iter().rfind(|checkpoint| checkpoint.after < position)?;
        if !state.changes_began {
            return None;
        }

        // Anything may have happened while the run was not running, so a resume verifies again before its next change.
        let has_passed = state.last_verified_step.as_ref() == Some(&steps[checkpoint.after].path);
        let is_outdated =
            state.is_verification_outdated && steps.get(position).is_none_or(|step| self.changes_cluster(step));
        if has_passed && !is_outdated {
            return None;
        }

        // The checkpoint describes the cluster only between the steps before it and the next change.
        let (earlier, following) = steps.split_at(checkpoint.after + 1);
        let is_reached = earlier.iter().all(|step| state.is_done(&step.path));
        let is_superseded = following.iter().any(|step| state.has_record(step) && self.changes_cluster(step));
        (is_reached && !is_superseded).then_some(checkpoint)
    }

    /// Whether an earlier checkpoint no longer describes the cluster once this step has begun.
    fn changes_cluster(&self, step: &PlannedStep) -> bool {
        step.model_before != step.model_after || self.plan.changes_member(step)
    }

    /// Waits for the promises to hold, and records the result.
    pub(super) async fn verify(&self, checkpoint: &Checkpoint) -> Result<(), Halt> {
        let before = self.recorder.with_state(|state| state.initial.clone()).unwrap_or_default();
        let mut expected = ExpectedState::at_checkpoint(self.plan, &self.promises, checkpoint, &before);
        if self.promises.changes_members() && self.recorder.with_state(|state| state.is_verification_outdated) {
            expected.is_thorough = true;
        }

        let mut progress = Progress::default();
        let issues = self.find_persistent_issues(&expected, &mut progress).await?;

        let mut broken = Vec::new();
        let mut unverified = Vec::new();
        for issue in &issues {
            match issue.severity {
                Severity::Broken => broken.push(expected.to_unmet_promise(issue)),
                Severity::Unverified => unverified.push(expected.to_unmet_promise(issue)),
                Severity::Settling => {}
            }
        }
        broken.extend(self.outage.take());

        let step = expected.path().to_owned();
        let enforced = self.promises.are_enforced;
        let revision = if broken.is_empty() { progress.revision } else { None };
        self.recorder.record(EventKind::Verified { step, enforced, broken, unverified, revision })?;

        if enforced {
            self.revert_change(&expected, &issues).await?;
        }
        Ok(())
    }

    /// Repeats the comparison until a broken promise has outlasted its timeout, or nothing is left to wait for.
    async fn find_persistent_issues(
        &self,
        expected: &ExpectedState<'_>,
        progress: &mut Progress,
    ) -> Result<Vec<Issue>, Halt> {
        let limit = add_duration(self.transport.timeout_clock(), TIME_LIMIT);
        let mut timer = IssueTimer { first_seen: BTreeMap::new(), limit };
        let mut watchdog = Watchdog::new(self, expected.step());
        let mut pause = FIRST_PAUSE;

        loop {
            let now = self.transport.timeout_clock();
            let mut issues = Box::pin(self.verify_once(expected, progress)).await;
            timer.update(&issues, now);

            let Some(pending) = timer.find_pending(&issues, now) else {
                return Ok(issues);
            };
            if self.interrupt.is_stop_requested() {
                return Err(Halt::Interrupted);
            }

            let text = pending.found.trim_end_matches('.').to_owned();
            self.recorder.show(EventKind::Waiting { step: expected.path().to_owned(), host: None, text });

            if let Some(dead_end) = check_dead_end(&mut watchdog, &issues).await {
                issues.push(dead_end);
                return Ok(issues);
            }

            self.transport.pause(pause).await;
            pause = (pause * 3 / 2).min(MAX_PAUSE);
        }
    }

    /// One round. The expensive queries are made only while the members are as expected.
    async fn verify_once(&self, expected: &ExpectedState<'_>, progress: &mut Progress) -> Vec<Issue> {
        if expected.is_down() {
            return Vec::new();
        }

        let (evidence, alarms) = self.cluster_and_alarms().await;
        let observed = &evidence.observed;
        progress.target_index = progress.target_index.or_else(|| observed.by_id(observed.leader?)?.raft_index);
        progress.revision = judge::common_revision(observed);

        let mut issues = expected.check_cluster(&evidence, alarms.as_deref(), progress.target_index);
        if !judge::is_serving(observed) || issues.iter().any(Issue::is_broken) {
            return issues;
        }

        let has_data_passed = progress.has_data_passed;
        let data = async { if has_data_passed { Vec::new() } else { self.data_issues(expected, &evidence).await } };
        let writes = self.write_issues(expected, &evidence, alarms.as_deref());
        let (data, links, clients, writes, units) = tokio::join!(
            data,
            self.link_issues(expected, &evidence),
            self.client_issues(expected),
            writes,
            self.unit_issues(expected)
        );

        progress.has_data_passed = data.is_empty();
        issues.extend([data, links, clients, writes, units].into_iter().flatten());
        issues
    }

    /// Runs a step. If the plan expects no outage while a member changes, the quorum is watched meanwhile, because it
    /// may be back by the next checkpoint.
    pub(super) async fn with_quorum_watch<T>(&self, index: usize, step: impl Future<Output = T>) -> T {
        let last_modeled = self.plan.steps[..=index].iter().rfind(|step| step.model_after.is_some());
        let must_watch = last_modeled.is_some_and(|step| step.keeps_quorum() && self.plan.changes_member(step));
        if !must_watch {
            self.outage.lock().current_since = None;
            return step.await;
        }

        tokio::select! {
            biased;
            end = step => end,
            never = Box::pin(self.watch_quorum()) => match never {},
        }
    }

    async fn watch_quorum(&self) -> Infallible {
        let cluster = &self.plan.cluster;
        loop {
            self.transport.pause(WATCH_INTERVAL).await;
            let observed = observe(cluster, self.transport, cluster.call_timeout, Depth::Brief).await;
            self.outage.record(&observed, self.transport.now());
        }
    }

    /// Detects a member that serves a different cluster than the recovered one, in which case waiting is pointless.
    pub(super) fn detect_wrong_cluster(&self, step: &PlannedStep, observed: &Observed) -> Option<UnmetPromise> {
        let replacement = self.promises.replacement?;
        let after = self.plan.steps.iter().position(|known| known.path == step.path)?;
        if !self.promises.are_enforced || after <= replacement {
            return None;
        }

        let checkpoint = Checkpoint { after, change: None };
        let before = InitialState::default();
        let expected = ExpectedState::at_checkpoint(self.plan, &self.promises, &checkpoint, &before);
        expected.check_cluster_ids(observed).first().map(|issue| expected.to_unmet_promise(issue))
    }
}
