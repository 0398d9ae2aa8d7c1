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
pub(super) struct OutageTracker(Mutex<(Option<Timestamp>, Duration)>);

impl OutageTracker {
    /// When the present outage began, and the length of the longest one.
    fn lock(&self) -> MutexGuard<'_, (Option<Timestamp>, Duration)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, observed: &Observed, now: Timestamp) {
        let (since, longest) = &mut *self.lock();
        // If no member responds, the problem may be this machine's network.
        let is_down = observed.member_list_known && !observed.quorum_verified && observed.leader.is_none();
        *since = is_down.then(|| since.unwrap_or(now));
        *longest = since.map(|since| now.duration_since(since).unsigned_abs()).unwrap_or_default().max(*longest);
    }

    /// The broken promise, if an outage has lasted longer than an election.
    pub(super) fn take(&self) -> Option<UnmetPromise> {
        let (_, longest) = std::mem::take(&mut *self.lock());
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
        let before = self.recorder.with_state(|state| state.initial.clone().filter(|_| !state.has_record(step)));
        let is_known = |before: &InitialState| {
            before.on_disk.is_some() || self.promises.data == ExpectedData::Kept && before.revision.is_some()
        };
        if let Some(before) = before.filter(|before| !is_known(before))
            && let on_disk @ Some(_) = Box::pin(self.read_on_disk_state(step)).await
        {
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
        let (earlier, following) = steps.split_at(checkpoint.after + 1);
        let path = &steps[checkpoint.after].path;
        // Anything may have happened while the run was not running.
        let is_outdated =
            state.is_verification_outdated && steps.get(position).is_none_or(|step| self.changes_cluster(step));
        let is_due = state.changes_began
            && (state.last_verified_step.as_ref() != Some(path) || is_outdated)
            && earlier.iter().all(|step| state.is_done(&step.path))
            && !following.iter().any(|step| state.has_record(step) && self.changes_cluster(step));
        is_due.then_some(checkpoint)
    }

    /// Whether an earlier checkpoint no longer describes the cluster once this step has begun.
    fn changes_cluster(&self, step: &PlannedStep) -> bool {
        step.model_before != step.model_after || self.plan.changes_member(step)
    }

    /// Waits for the promises to hold, and records the result.
    pub(super) async fn verify(&self, checkpoint: &Checkpoint) -> Result<(), Halt> {
        let before = self.recorder.with_state(|state| state.initial.clone()).unwrap_or_default();
        let mut expected = ExpectedState::at_checkpoint(self.plan, &self.promises, checkpoint, &before);
        expected.is_thorough |=
            self.promises.changes_members() && self.recorder.with_state(|state| state.is_verification_outdated);
        let mut progress = Progress::default();
        let issues = self.find_persistent_issues(&expected, &mut progress).await?;
        let with = |severity: Severity| -> Vec<UnmetPromise> {
            issues
                .iter()
                .filter(|issue| issue.severity == severity)
                .map(|issue| expected.to_unmet_promise(issue))
                .collect()
        };
        let mut broken = with(Severity::Broken);
        broken.extend(self.outage.take());
        let enforced = self.promises.are_enforced;
        let revision = progress.revision.filter(|_| broken.is_empty());
        let step = expected.path().to_owned();
        let unverified = with(Severity::Unverified);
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
        let limit = add_duration(self.transport.now(), TIME_LIMIT);
        let mut pause = FIRST_PAUSE;
        let mut first_seen: BTreeMap<(Promise, Severity), Timestamp> = BTreeMap::new();
        let mut watchdog = Watchdog::new(self, expected.step());
        loop {
            let now = self.transport.now();
            let mut issues = Box::pin(self.verify_once(expected, progress)).await;
            let kinds = issues.iter().map(|issue| (issue.promise, issue.severity));
            first_seen = kinds.map(|kind| (kind, first_seen.get(&kind).copied().unwrap_or(now))).collect();
            let is_overdue = |issue: &Issue| {
                now >= add_duration(first_seen[&(issue.promise, issue.severity)], issue.timeout.0).min(limit)
            };
            let has_failed = issues.iter().any(|issue| issue.severity == Severity::Broken && is_overdue(issue));
            let Some(open) = issues.iter().find(|issue| !has_failed && !is_overdue(issue)) else {
                return Ok(issues);
            };
            if self.interrupt.is_stop_requested() {
                return Err(Halt::Interrupted);
            }
            let text = open.found.trim_end_matches('.').to_owned();
            self.recorder.show(EventKind::Waiting { step: expected.path().to_owned(), host: None, text });
            let broken = || issues.iter().filter(|issue| issue.severity == Severity::Broken);
            let members: Vec<String> = broken().flat_map(|issue| issue.suspects.clone()).collect();
            if let Some(last) = broken().next_back().cloned()
                && let Some(end) = watchdog.check(|_| Dependencies { host: None, members, quorum: true }).await
            {
                issues.push(Issue { found: format!("{}.", end.reason), timeout: NO_GRACE, ..last });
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
        if !judge::is_serving(observed) || issues.iter().any(|issue| issue.severity == Severity::Broken) {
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
        let steps = &self.plan.steps;
        let latest = steps[..=index].iter().rfind(|step| step.model_after.is_some());
        if !latest.is_some_and(|latest| latest.keeps_quorum() && self.plan.changes_member(latest)) {
            self.outage.lock().0 = None;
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
        let replacement = self.promises.replacement.filter(|_| self.promises.are_enforced)?;
        let after = self.plan.steps.iter().position(|known| known.path == step.path).filter(|at| *at > replacement)?;
        let checkpoint = Checkpoint { after, change: None };
        let before = InitialState::default();
        let expected = ExpectedState::at_checkpoint(self.plan, &self.promises, &checkpoint, &before);
        expected.check_cluster_ids(observed).first().map(|issue| expected.to_unmet_promise(issue))
    }
}
