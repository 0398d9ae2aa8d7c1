//! The cluster lock, which is a marker on every reachable host.
//!
//! Markers are written in host name order, and locking fails immediately if another run holds a host. Unresponsive
//! hosts are tried in parallel, because the order only matters for hosts that two operators can both reach.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;

use super::driver::RunResult;
use crate::base::duration::Span;
use crate::base::id::RunId;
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
    Failed { host: String, error: CallError, hint: String },
}

/// The locked hosts, and the unreachable ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LockedHosts {
    pub hosts: Vec<String>,
    pub unreachable: Vec<String>,
    /// Unreachable hosts that may have a marker of this run, from an interrupted write or from an earlier process.
    pub maybe_marked: Vec<String>,
}

/// A host that may have a marker, and the process that wrote it. `None` matches any process of the run.
pub type MarkerRef = (String, Option<RunAttempt>);

impl LockedHosts {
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
        let ours = self.hosts.iter().map(|host| (host.clone(), Some(attempt.clone())));
        ours.chain(self.maybe_marked.iter().map(|host| (host.clone(), None))).collect()
    }
}

/// Locks every host of the cluster. Only the hosts that the plan works on must be reachable.
///
/// With `adopt`, a resumed run takes over the markers of its earlier processes. Without it, such a marker means that
/// someone else is running the same plan.
///
/// # Errors
/// The reason, and the hosts that may still have the marker.
pub async fn lock_hosts(
    plan: &Plan,
    operator: &Operator,
    adopt: bool,
    transport: &dyn Transport,
) -> Result<LockedHosts, (LockError, Vec<String>)> {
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
    let mut names: Vec<&str> = plan.cluster.hosts.iter().map(|host| host.name.as_str()).collect();
    names.sort_unstable();
    // All pods share one Lease, so a failure to lock any of them is a failure to lock the cluster.
    let needed = if plan.cluster.statefulset.is_some() { names.clone() } else { plan.hosts() };
    let is_dead = |host: &str| plan.dead.iter().any(|dead| dead == host);
    // Dead hosts are skipped, and unresponsive hosts must not delay the others.
    let is_away = |host: &&str| (is_dead(host) || is_unresponsive(plan, transport, host)) && !needed.contains(host);
    let (away, present): (Vec<&str>, Vec<&str>) = names.into_iter().partition(is_away);
    let (dead, unresponsive): (Vec<&str>, Vec<&str>) = away.into_iter().partition(|host| is_dead(host));
    let locking = Locker { plan, marker, adopt, transport };
    let in_order = async {
        let mut results = Vec::new();
        for host in present {
            let result = locking.lock(host, needed.contains(&host)).await;
            let failed = result.1.is_some();
            results.push(result);
            if failed {
                break;
            }
        }
        results
    };
    let in_parallel = join_all(unresponsive.iter().map(|host| locking.lock(host, false)));
    let (in_order, in_parallel) = tokio::join!(in_order, in_parallel);
    let mut locked =
        LockedHosts { unreachable: dead.into_iter().map(str::to_owned).collect(), ..LockedHosts::default() };
    let mut failure = None;
    for (part, error) in in_order.into_iter().chain(in_parallel) {
        locked.hosts.extend(part.hosts);
        locked.unreachable.extend(part.unreachable);
        locked.maybe_marked.extend(part.maybe_marked);
        failure = failure.or(error);
    }
    locked.hosts.sort_unstable();
    locked.unreachable.sort_unstable();
    match failure {
        Some(error) => {
            let left = locked.markers_to_clear(&operator.attempt());
            Err((error, clear_markers(&plan.run, transport, &left).await))
        }
        None => Ok(locked),
    }
}

/// Returns the first lock of another run, in host name order. Unreachable hosts are ignored.
pub(super) async fn find_other_run(plan: &Plan, transport: &dyn Transport) -> Option<LockError> {
    let mut names: Vec<&str> = plan.cluster.hosts.iter().map(|host| host.name.as_str()).collect();
    names.sort_unstable();
    names.retain(|host| !is_unresponsive(plan, transport, host));
    let markers = join_all(names.iter().map(|host| read_marker(transport, host))).await;
    names.into_iter().zip(markers).find_map(|(host, marker)| {
        let marker = marker.ok()?.filter(|marker| marker.run != plan.run)?;
        Some(LockError::HeldByOtherRun { host: host.to_owned(), marker: Box::new(marker) })
    })
}

/// Whether the host's client port has not responded for a while, in which case SSH probably fails too.
pub(super) fn is_unresponsive(plan: &Plan, transport: &dyn Transport, host: &str) -> bool {
    let url = plan.cluster.host(host).and_then(|host| host.client_url.as_deref());
    url.is_some_and(|url| transport.silent_for(url) >= SILENCE_THRESHOLD)
}

struct Locker<'a> {
    plan: &'a Plan,
    marker: Marker,
    adopt: bool,
    transport: &'a dyn Transport,
}

impl Locker<'_> {
    /// Locks one host. On failure, the first value still says whether the host may have a marker of this run. `needed`
    /// is true if the plan has steps on the host.
    async fn lock(&self, host: &str, needed: bool) -> (LockedHosts, Option<LockError>) {
        let name = || vec![host.to_owned()];
        let ours = LockedHosts { hosts: name(), ..LockedHosts::default() };
        let unit = self.plan.cluster.host(host).map(|host| host.service.unit.clone());
        let op = op::WriteMarker { marker: Marker { unit, ..self.marker.clone() }, adopt: self.adopt };
        let Err(failed) = call_host(self.transport, host, op.into()).await else {
            return (ours, None);
        };
        let never_arrived = matches!(failed.fault, Fault::Dns | Fault::Connect | Fault::Timeout) && !failed.maybe_done;
        if never_arrived && !needed {
            return (LockedHosts { unreachable: name(), ..LockedHosts::default() }, None);
        }
        match read_marker(self.transport, host).await {
            Ok(Some(other))
                if other.run != self.plan.run || !self.adopt && other.attempt() != self.marker.attempt() =>
            {
                let host = host.to_owned();
                let marker = Box::new(other);
                (LockedHosts::default(), Some(LockError::HeldByOtherRun { host, marker }))
            }
            // The marker was written, and only the reply was lost.
            Ok(Some(own)) if own.attempt() == self.marker.attempt() => (ours, None),
            // A newer version of etcdops has written the marker.
            Err(unread) if unread.fault == Fault::InvalidResponse => {
                (LockedHosts::default(), Some(LockError::Unreadable { host: host.to_owned(), reason: unread.message }))
            }
            // The host stopped responding, possibly after writing the marker.
            Err(_) if !needed => {
                let maybe_marked = if failed.maybe_done { name() } else { Vec::new() };
                (LockedHosts { unreachable: name(), maybe_marked, ..LockedHosts::default() }, None)
            }
            found => {
                let is_earlier = matches!(found, Ok(Some(_)));
                // An earlier process of the run has set that marker.
                let part = if is_earlier {
                    LockedHosts { maybe_marked: name(), ..LockedHosts::default() }
                } else if failed.is_kubectl_access() {
                    LockedHosts::default()
                } else {
                    ours
                };
                let hint = self.failure_hint(host, needed, &failed);
                (part, Some(LockError::Failed { host: host.to_owned(), error: failed, hint }))
            }
        }
    }

    fn failure_hint(&self, host: &str, needed: bool, error: &CallError) -> String {
        if self.plan.cluster.statefulset.is_some() {
            return error.remedy().unwrap_or_else(|| op::CHECK_CONNECTIONS_HINT.to_owned());
        }
        if !needed {
            return format!("fix the cause, or power off {host}");
        }
        if !matches!(error.fault, Fault::Connect | Fault::Timeout) {
            return "fix the cause, because the run has steps on that host".to_owned();
        }
        let abandon_hint = if self.adopt {
            format!("if it is gone for good, abandon the run: etcdops runs abandon {}\n", self.plan.run)
        } else {
            String::new()
        };
        format!(
            "power on {host}, then test the connection: etcdops config check\n{abandon_hint}to see how to replace it: etcdops health"
        )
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
    let reasons = hosts
        .iter()
        .zip(markers)
        .filter_map(|(host, marker)| LockLost::from_marker(plan, attempt, host, marker.ok()?.as_ref()));
    // Reverse to prefer the first host, because `max_by_key` returns the last maximum.
    reasons.rev().max_by_key(LockLost::priority)
}

/// Adds the hosts that could not be unlocked to the result. `began` is true if the run has changed anything.
pub(super) fn report_remaining_markers(ending: RunResult, plan: &Plan, hosts: &[String], began: bool) -> RunResult {
    if hosts.is_empty() {
        return ending;
    }
    let run = &plan.run;
    let hosts = hosts.join(", ");
    let ending = match ending.outcome {
        RunOutcome::Done => RunResult::new(ending.outcome, format!("the run is done, but failed to unlock {hosts}")),
        _ => ending.causes([format!("Failed to unlock {hosts}.")]),
    };
    if !began {
        return ending.hints([format!("to remove the lock once it is reachable: etcdops runs abandon {run}")]);
    }
    let resume =
        ending.hints.is_empty().then(|| format!("to remove the lock once it is reachable: etcdops resume {run}"));
    ending.hints(resume).with_abandon_hint(run)
}

/// Removes the markers of one run and keeps those of others. Returns the hosts that may still have one.
pub async fn clear_markers(run: &RunId, transport: &dyn Transport, left: &[MarkerRef]) -> Vec<String> {
    let mut left = left.to_vec();
    for attempt in 0..CLEAR_ATTEMPTS {
        if attempt > 0 {
            transport.pause(Duration::from_secs(1)).await;
        }
        let clears = left.iter().map(|(host, owner)| {
            let op = op::ClearMarker { run: run.clone(), attempt: owner.clone() };
            call_host(transport, host, op.into())
        });
        let cleared = join_all(clears).await;
        left = left.into_iter().zip(cleared).filter_map(|(left, cleared)| cleared.is_err().then_some(left)).collect();
        if left.is_empty() {
            break;
        }
    }
    left.into_iter().map(|(host, _)| host).collect()
}

pub(super) async fn call_host(transport: &dyn Transport, host: &str, op: HostOp) -> Result<Reply, CallError> {
    let call = Call { to: CallTarget::Host { host: host.to_owned(), op, tag: None }, timeout: MARKER_TIMEOUT };
    transport.perform(&call, &NoProgress).await
}
