//! The cluster lock, which is a marker on every reachable host.
//!
//! Markers are written in host name order, and locking fails immediately if another run holds a host. Unresponsive
//! hosts are tried in parallel, because the order only matters for hosts that two operators can both reach.

use std::collections::BTreeSet;
use std::time::Duration;

use super::driver::RunResult;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::base::join::join_all;
use crate::engine::event::{Operator, RunOutcome};
use crate::engine::plan::types::Plan;
use crate::op::host::{HostOp, Marker, RunAttempt};
use crate::op::{self, Call, CallError, CallTarget, Fault, NoProgress, Reply};
use crate::transport::{SILENCE_THRESHOLD, Transport, query_host};

/// The time limit of one marker operation.
pub(super) const MARKER_TIMEOUT: Span = Span(Duration::from_secs(10));

/// The number of attempts to remove a marker, one second apart.
const CLEAR_ATTEMPTS: u32 = 3;

/// Why the hosts could not be locked.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    #[error(
        "{host} is locked by run {run} ({}), started by {} at {}",
        .marker.doing, .marker.who, .marker.since, run = .marker.run
    )]
    HeldByOtherRun { host: String, marker: Box<Marker> },
    #[error("cannot check whether another run has locked {host}: {reason}")]
    Unreadable { host: String, reason: String },
    #[error("failed to lock {host}: {error}")]
    Failed { host: String, error: CallError, hint: Hint },
}

/// A failed attempt to lock the hosts, after its markers were removed again.
#[derive(Debug)]
pub struct LockFailure {
    pub error: LockError,
    /// The hosts that may still have the marker.
    pub still_locked: Vec<String>,
}

/// The locked hosts, and the unreachable ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LockedHosts {
    pub hosts: Vec<String>,
    pub unreachable: Vec<String>,
    /// Unreachable hosts that may have a marker of this run, from an interrupted write or from an earlier process.
    pub maybe_marked: Vec<String>,
}

/// A marker that a host may have.
#[derive(Clone, Debug)]
pub struct MarkerRef {
    pub host: String,
    /// The process that wrote the marker. `None` matches any process of the run.
    pub attempt: Option<RunAttempt>,
}

impl MarkerRef {
    /// Matches the marker on `host` only if this process wrote it.
    pub fn of_attempt(host: &str, attempt: RunAttempt) -> Self {
        Self { host: host.to_owned(), attempt: Some(attempt) }
    }

    /// Matches the marker on `host` if any process of the run wrote it.
    pub fn of_any_attempt(host: &str) -> Self {
        Self { host: host.to_owned(), attempt: None }
    }
}

impl LockedHosts {
    fn add(&mut self, host: &str, state: MarkerState) {
        match state {
            MarkerState::Own => self.hosts.push(host.to_owned()),
            MarkerState::Earlier => self.maybe_marked.push(host.to_owned()),
            MarkerState::NotWritten => {}
            MarkerState::Unreachable { maybe_written } => {
                self.unreachable.push(host.to_owned());
                if maybe_written {
                    self.maybe_marked.push(host.to_owned());
                }
            }
        }
    }

    /// `earlier`: the hosts on which an earlier process of the run has set its marker.
    pub(super) fn add_earlier_markers(&mut self, earlier: &BTreeSet<String>) {
        for host in self.unreachable.iter().filter(|host| earlier.contains(*host)) {
            if !self.maybe_marked.contains(host) {
                self.maybe_marked.push(host.clone());
            }
        }
    }

    /// The hosts from which markers of the run must be removed.
    pub(super) fn markers_to_clear(&self, attempt: &RunAttempt) -> Vec<MarkerRef> {
        let ours = self.hosts.iter().map(|host| MarkerRef::of_attempt(host, attempt.clone()));
        ours.chain(self.maybe_marked.iter().map(|host| MarkerRef::of_any_attempt(host))).collect()
    }
}

/// Locks every host of the cluster. Only the hosts that the plan works on must be reachable.
///
/// With `adopt`, a resumed run takes over the markers of its earlier processes. Without it, such a marker means that
/// someone else is running the same plan.
#[expect(clippy::result_large_err, reason = "a run takes its lock once")]
pub async fn lock_hosts(
    plan: &Plan,
    operator: &Operator,
    adopt: bool,
    transport: &dyn Transport,
) -> Result<LockedHosts, LockFailure> {
    let marker = Marker {
        run: plan.run.clone(),
        who: operator.who.clone(),
        machine: operator.machine.clone(),
        pid: operator.pid,
        pid_started: operator.pid_started,
        since: crate::base::clock::rfc3339(transport.now()),
        doing: plan.title.clone(),
        unit: None,
    };
    let writer = MarkerWriter { plan, marker, adopt, transport };

    // All pods share one Lease, so a failure to lock any of them is a failure to lock the cluster.
    let names = sorted_host_names(plan);
    let needed = if plan.cluster.statefulset.is_some() { names.clone() } else { plan.hosts() };

    for host in &needed {
        transport.require_login(host);
    }

    // Dead hosts are skipped, and unresponsive hosts must not delay the others.
    let mut locked = LockedHosts::default();
    let mut in_order = Vec::new();
    let mut in_parallel = Vec::new();
    for host in names {
        let is_optional = !needed.contains(&host);
        if is_optional && plan.dead.iter().any(|dead| dead == host) {
            locked.unreachable.push(host.to_owned());
        } else if is_optional && is_unresponsive(plan, transport, host) {
            in_parallel.push(host);
        } else {
            in_order.push(host);
        }
    }

    let (ordered_results, parallel_results) = tokio::join!(
        writer.lock_in_order(&in_order, &needed),
        join_all(in_parallel.iter().map(|host| writer.lock(host, false)))
    );

    let mut first_error = None;
    for HostLock { host, state, error } in ordered_results.into_iter().chain(parallel_results) {
        locked.add(host, state);
        first_error = first_error.or(error);
    }
    locked.hosts.sort_unstable();
    locked.unreachable.sort_unstable();

    if let Some(error) = first_error {
        let markers = locked.markers_to_clear(&operator.attempt());
        return Err(LockFailure { error, still_locked: clear_markers(&plan.run, transport, &markers).await });
    }
    Ok(locked)
}

fn sorted_host_names(plan: &Plan) -> Vec<&str> {
    let mut names: Vec<&str> = plan.cluster.hosts.iter().map(|host| host.name.as_str()).collect();
    names.sort_unstable();
    names
}

/// Returns the first lock of another run, in host name order. Unreachable hosts are ignored.
pub(super) async fn find_other_run(plan: &Plan, transport: &dyn Transport) -> Option<LockError> {
    let mut names = sorted_host_names(plan);
    names.retain(|host| !is_unresponsive(plan, transport, host));
    let markers = join_all(names.iter().map(|host| read_marker(transport, host))).await;

    for (host, marker) in names.into_iter().zip(markers) {
        if let Ok(Some(marker)) = marker
            && marker.run != plan.run
        {
            return Some(LockError::HeldByOtherRun { host: host.to_owned(), marker: Box::new(marker) });
        }
    }
    None
}

/// Whether the host's client port has not responded for a while, in which case SSH probably fails too.
pub(super) fn is_unresponsive(plan: &Plan, transport: &dyn Transport, host: &str) -> bool {
    let url = plan.cluster.host(host).and_then(|host| host.client_url.as_deref());
    url.is_some_and(|url| transport.silent_for(url) >= SILENCE_THRESHOLD)
}

/// The result of locking one host.
struct HostLock<'h> {
    host: &'h str,
    /// Also set after an error, so that the marker can be removed.
    state: MarkerState,
    error: Option<LockError>,
}

/// Whether a host has a marker of this run.
#[derive(Clone, Copy)]
enum MarkerState {
    /// This process has written the marker. After an error, it may have.
    Own,
    /// An earlier process of the run has written the marker.
    Earlier,
    NotWritten,
    Unreachable {
        maybe_written: bool,
    },
}

struct MarkerWriter<'a> {
    plan: &'a Plan,
    marker: Marker,
    adopt: bool,
    transport: &'a dyn Transport,
}

impl MarkerWriter<'_> {
    /// Stops at the first error. `needed` lists the hosts on which the plan has steps.
    async fn lock_in_order<'h>(&self, hosts: &[&'h str], needed: &[&str]) -> Vec<HostLock<'h>> {
        let mut results = Vec::new();
        for &host in hosts {
            let result = self.lock(host, needed.contains(&host)).await;
            let has_failed = result.error.is_some();
            results.push(result);
            if has_failed {
                break;
            }
        }
        results
    }

    /// Locks one host. `needed` is true if the plan has steps on the host.
    async fn lock<'h>(&self, host: &'h str, needed: bool) -> HostLock<'h> {
        let accept = |state| HostLock { host, state, error: None };
        let refuse = |state, error| HostLock { host, state, error: Some(error) };

        let unit = self.plan.cluster.host(host).map(|host| host.service.unit.clone());
        let op = op::WriteMarker { marker: Marker { unit, ..self.marker.clone() }, adopt: self.adopt };
        let Err(failed) = call_host(self.transport, host, op.into()).await else {
            return accept(MarkerState::Own);
        };

        let never_arrived = matches!(failed.fault, Fault::Dns | Fault::Connect | Fault::Timeout) && !failed.maybe_done;
        if never_arrived && !needed {
            return accept(MarkerState::Unreachable { maybe_written: false });
        }

        match read_marker(self.transport, host).await {
            Ok(Some(other)) if self.is_held_by_other(&other) => {
                let error = LockError::HeldByOtherRun { host: host.to_owned(), marker: Box::new(other) };
                refuse(MarkerState::NotWritten, error)
            }
            // The marker was written, and only the reply was lost.
            Ok(Some(own)) if own.attempt() == self.marker.attempt() => accept(MarkerState::Own),
            // A newer version of etcdops has written the marker.
            Err(unread) if unread.fault == Fault::InvalidResponse => {
                let error = LockError::Unreadable { host: host.to_owned(), reason: unread.message };
                refuse(MarkerState::NotWritten, error)
            }
            // No other run has the host, and its full disk must not keep the other members from being repaired.
            Ok(None) if !needed && failed.fault == Fault::DiskFull => {
                accept(MarkerState::Unreachable { maybe_written: false })
            }
            // The host stopped responding, possibly after writing the marker.
            Err(_) if !needed => accept(MarkerState::Unreachable { maybe_written: failed.maybe_done }),
            found => {
                let state = match found {
                    Ok(Some(_)) => MarkerState::Earlier,
                    _ if failed.is_kubectl_access() => MarkerState::NotWritten,
                    _ => MarkerState::Own,
                };
                let hint = self.failure_hint(host, needed, &failed);
                refuse(state, LockError::Failed { host: host.to_owned(), error: failed, hint })
            }
        }
    }

    /// Whether the marker belongs to another run, or to another process that is running the same plan.
    fn is_held_by_other(&self, marker: &Marker) -> bool {
        let is_other_run = marker.run != self.plan.run;
        let is_other_process = marker.attempt() != self.marker.attempt();
        is_other_run || (is_other_process && !self.adopt)
    }

    fn failure_hint(&self, host: &str, needed: bool, error: &CallError) -> Hint {
        if self.plan.cluster.statefulset.is_some() {
            return error.remedy().unwrap_or_else(op::check_connections_hint);
        }
        if error.fault == Fault::DiskFull {
            return Hint::repair(format!("free disk space on {host}, then repeat this command"));
        }
        if !needed {
            return Hint::text(format!("fix the cause, or power off {host}"));
        }
        if !matches!(error.fault, Fault::Connect | Fault::Timeout) || !error.is_unreachable() {
            return Hint::text("fix the cause, because the run has steps on that host");
        }

        let if_gone = if self.adopt {
            Hint::when("if it is gone for good, abandon the run", etcdops("runs abandon").arg(&self.plan.run))
        } else {
            Hint::when("if it is gone for good, see how to replace it", etcdops("health"))
        };
        Hint::repair(format!("power on {host}, then repeat this command"))
            .line(if_gone)
            .otherwise(Hint::when("to test the connection", etcdops("config check")))
    }
}

/// The cluster's marker on a host.
pub async fn read_marker(transport: &dyn Transport, host: &str) -> Result<Option<Marker>, CallError> {
    query_host(host, op::ReadMarker, transport, MARKER_TIMEOUT).await
}

/// Why this process no longer has the lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum LockLost {
    /// Another process continues this run.
    Adopted(String),
    /// Another run has locked a host.
    OtherRun(String),
    /// The marker was removed: the run was abandoned, or another process has finished it.
    Gone(String),
}

impl LockLost {
    fn from_marker(plan: &Plan, attempt: &RunAttempt, host: &str, marker: Option<&Marker>) -> Option<Self> {
        let run = &plan.run;
        match marker {
            None => Some(Self::Gone(format!("the lock on {host} is gone, so the run may have been abandoned"))),
            Some(marker) if marker.run != *run => {
                Some(Self::OtherRun(format!("{host} was taken over by run {} of {}", marker.run, marker.who)))
            }
            Some(marker) if marker.attempt() != *attempt => Some(Self::Adopted(format!(
                "{} took over this run on {host} (process {}, since {})",
                marker.who, marker.pid, marker.since
            ))),
            Some(_) => None,
        }
    }

    /// More informative reasons have a higher priority.
    fn priority(&self) -> u8 {
        match self {
            Self::Adopted(_) => 2,
            Self::OtherRun(_) => 1,
            Self::Gone(_) => 0,
        }
    }
}

/// Returns `Some` if any host shows that this process has lost the lock. Unreachable hosts are ignored.
pub(super) async fn detect_lost_lock(
    plan: &Plan,
    attempt: &RunAttempt,
    transport: &dyn Transport,
    hosts: &[String],
) -> Option<LockLost> {
    let markers = join_all(hosts.iter().map(|host| read_marker(transport, host))).await;

    let mut reasons = Vec::new();
    for (host, marker) in hosts.iter().zip(markers) {
        let Ok(marker) = marker else { continue };
        reasons.extend(LockLost::from_marker(plan, attempt, host, marker.as_ref()));
    }

    // Reverse to prefer the first host, because `max_by_key` returns the last maximum.
    reasons.into_iter().rev().max_by_key(LockLost::priority)
}

/// Adds the hosts that could not be unlocked to the result. `began` is true if the run has changed anything.
pub(super) fn report_remaining_markers(ending: RunResult, plan: &Plan, hosts: &[String], began: bool) -> RunResult {
    if hosts.is_empty() {
        return ending;
    }

    let run = &plan.run;
    let hosts = hosts.join(", ");
    let mut ending = match ending.outcome {
        RunOutcome::Done => RunResult::new(ending.outcome, format!("the run is done, but failed to unlock {hosts}")),
        _ => ending.causes([format!("Failed to unlock {hosts}.")]),
    };

    let unlock_with = |command| Hint::when("to remove the lock once it is reachable", etcdops(command).arg(run));
    if !began {
        return ending.hint(unlock_with("runs abandon"));
    }
    if ending.hint.is_empty() {
        ending.hint = unlock_with("resume");
    }
    ending.with_abandon_hint(run)
}

/// Removes the markers of one run and keeps those of others. Returns the hosts that may still have one.
pub async fn clear_markers(run: &RunId, transport: &dyn Transport, markers: &[MarkerRef]) -> Vec<String> {
    let mut remaining = markers.to_vec();
    for attempt in 0..CLEAR_ATTEMPTS {
        if attempt > 0 {
            transport.pause(Duration::from_secs(1)).await;
        }

        let calls = remaining.iter().map(|marker| {
            let op = op::ClearMarker { run: run.clone(), attempt: marker.attempt.clone() };
            call_host(transport, &marker.host, op.into())
        });
        let replies = join_all(calls).await;

        let failed = remaining.into_iter().zip(replies).filter(|(_, reply)| reply.is_err());
        remaining = failed.map(|(marker, _)| marker).collect();
        if remaining.is_empty() {
            break;
        }
    }

    remaining.into_iter().map(|marker| marker.host).collect()
}

pub(super) async fn call_host(transport: &dyn Transport, host: &str, op: HostOp) -> Result<Reply, CallError> {
    let call = Call { to: CallTarget::Host { host: host.to_owned(), op, tag: None }, timeout: MARKER_TIMEOUT };
    transport.perform(&call, &NoProgress).await
}
