//! Waits for the members that a survey has given up on.
//!
//! A survey ends quickly, so that a dead host does not delay every query. It cannot tell a dead host from a slow
//! connection, however. A command therefore waits once for each member that timed out, until its own timeout ends.
//! Only evidence ends that wait sooner: a response, an error other than a timeout, or peers that have lost the member.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::Evidence;
use super::peer_watch::{POLL_INTERVAL, PeerReport, PeerWatch, SILENT_POLLS, is_disconnected};
use super::reach::{fetch_metrics, has_no_connection};
use crate::base::duration::Span;
use crate::base::humanize::and_list;
use crate::base::join::join_all;
use crate::cluster::metrics::Metrics;
use crate::cluster::observed::{CauseKind, MemberHealth, MemberState, Role, Symptom};
use crate::op::comparison::host_or_endpoint;
use crate::op::{Call, CallTarget, EtcdOp, Fault, NoProgress};
use crate::transport::{Responsiveness, Transport};

const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The least time for the check that follows a response at the end of the timeout.
const MIN_RECHECK_TIME: Duration = Duration::from_secs(2);

/// The end of a command's timeout.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    started: Timestamp,
    timeout: Duration,
}

impl Deadline {
    pub fn start(transport: &dyn Transport, timeout: Span) -> Self {
        Self { started: transport.timeout_clock(), timeout: timeout.0 }
    }

    pub fn remaining(self, transport: &dyn Transport) -> Duration {
        self.timeout.saturating_sub(transport.timeout_clock().duration_since(self.started).unsigned_abs())
    }

    /// The timeout of the check that follows a wait.
    pub fn recheck_timeout(self, transport: &dyn Transport) -> Span {
        Span(self.remaining(transport).max(MIN_RECHECK_TIME.min(self.timeout)))
    }
}

/// How a wait has ended, in the order of its effect on the survey.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WaitResult {
    /// The survey still holds.
    Unchanged,
    /// A member has not responded, but its peers are connected to it. Only a survey with metrics has shown that.
    SeenOnlyByPeers,
    /// A member has responded, or has lost the peers that the survey shows. The survey must be repeated.
    Changed,
}

/// The members that are worth waiting for after one survey.
pub struct SlowMembers<'a> {
    transport: &'a dyn Transport,
    deadline: Deadline,
    /// The members that have reported their status, with or without a leader.
    peers: Vec<&'a MemberState>,
    /// The metrics of the peers, by endpoint.
    metrics: BTreeMap<String, Metrics>,
    awaited: Vec<&'a MemberState>,
    /// The survey saw a member as connected or as the leader, and its peers have lost it since.
    is_outdated: bool,
}

impl<'a> SlowMembers<'a> {
    /// Asks the peers about each member that is unreachable. The hosts in `dead` are declared dead, and are not awaited.
    pub async fn find(
        evidence: &'a Evidence,
        dead: &[String],
        transport: &'a dyn Transport,
        deadline: Deadline,
    ) -> Self {
        let members = &evidence.observed.members;
        let peers = members.iter().filter(|state| state.raft_term.is_some()).collect();
        // The others have elected a new leader since they reported this one.
        let is_outdated = members.iter().any(|state| {
            state.role == Some(Role::Leader) && transport.responsiveness(&state.endpoint) == Responsiveness::LostByPeers
        });
        let mut found = Self { transport, deadline, peers, metrics: BTreeMap::new(), awaited: Vec::new(), is_outdated };

        let is_dead = |state: &MemberState| state.host.as_ref().is_some_and(|host| dead.contains(host));
        let candidates = members.iter().filter(|state| may_be_running(evidence, state, transport) && !is_dead(state));
        let candidates: Vec<&MemberState> = candidates.collect();
        if candidates.is_empty() {
            return found;
        }

        found.metrics = fetch_metrics(&found.peers, transport).await;
        for state in candidates {
            if state.id().is_some_and(|id| is_disconnected(&found.peers, &found.metrics, id)) {
                transport.set_responsiveness(&state.endpoint, Responsiveness::LostByPeers);
                found.is_outdated |= state.has_connected_peers();
            } else {
                found.awaited.push(state);
            }
        }
        found
    }

    /// The progress message, or `None` if there is nothing to wait for.
    pub fn describe_wait(&self) -> Option<String> {
        let seconds = (self.deadline.remaining(self.transport) + Duration::from_millis(500)).as_secs();
        if self.awaited.is_empty() || seconds == 0 {
            return None;
        }

        let names: Vec<String> = self.awaited.iter().map(|state| host_or_endpoint(state)).collect();
        Some(format!("Waiting up to {} for {} to respond...", Span::seconds(seconds), and_list(&names)))
    }

    pub async fn wait(&self) -> WaitResult {
        let results = join_all(self.awaited.iter().map(|state| self.wait_for_member(state))).await;
        if self.is_outdated {
            return WaitResult::Changed;
        }
        results.into_iter().max().unwrap_or(WaitResult::Unchanged)
    }

    async fn wait_for_member(&self, state: &MemberState) -> WaitResult {
        let mut watch = PeerWatch::new(state.id(), &self.peers, self.metrics.clone(), self.transport);
        self.wait_for_first_report(&mut watch).await;

        let mut has_responded = false;
        if has_timed_out(state) && watch.report != PeerReport::Lost {
            has_responded = tokio::select! {
                biased;
                has_responded = self.wait_for_response(&state.endpoint) => has_responded,
                () = wait_until_lost(&mut watch) => false,
            };
        }

        let (responsiveness, result) = match watch.report {
            _ if has_responded => (Responsiveness::Slow, WaitResult::Changed),
            PeerReport::Seen => (Responsiveness::SeenOnlyByPeers, WaitResult::SeenOnlyByPeers),
            PeerReport::Lost if state.has_connected_peers() => (Responsiveness::LostByPeers, WaitResult::Changed),
            PeerReport::Lost => (Responsiveness::LostByPeers, WaitResult::Unchanged),
            PeerReport::Unknown => (Responsiveness::Unresponsive, WaitResult::Unchanged),
        };
        self.transport.set_responsiveness(&state.endpoint, responsiveness);
        result
    }

    /// The peers come first, because an attempt to reach a dead host would delay the calls after it.
    async fn wait_for_first_report(&self, watch: &mut PeerWatch<'_>) {
        // There are no heartbeats without a leader.
        if self.peers.iter().all(|peer| peer.leader.is_none()) {
            return;
        }

        for _ in 0..SILENT_POLLS {
            if watch.report == PeerReport::Unknown && self.deadline.remaining(self.transport) >= POLL_INTERVAL {
                watch.poll().await;
            }
        }
    }

    /// Returns whether the host has responded before the deadline.
    async fn wait_for_response(&self, endpoint: &str) -> bool {
        loop {
            let remaining = self.deadline.remaining(self.transport);
            if remaining <= RETRY_DELAY {
                return false;
            }

            self.transport.set_responsiveness(endpoint, Responsiveness::Awaited);
            let to = CallTarget::Etcd { endpoint: endpoint.to_owned(), op: EtcdOp::Status };
            let Err(error) = self.transport.perform(&Call { to, timeout: Span(remaining) }, &NoProgress).await else {
                return true;
            };

            if !matches!(error.fault, Fault::Timeout | Fault::NoResponse) {
                // A refusal comes from the host, whereas "no route to host" comes from the network.
                return !error.is_unreachable() || error.symptom == Some(Symptom::ConnectionRefused);
            }
            self.transport.pause(RETRY_DELAY.min(self.deadline.remaining(self.transport))).await;
        }
    }
}

async fn wait_until_lost(watch: &mut PeerWatch<'_>) {
    while watch.report != PeerReport::Lost {
        watch.poll().await;
    }
}

fn has_timed_out(state: &MemberState) -> bool {
    state.standing == MemberHealth::Unreachable
        && state.cause.as_ref().is_some_and(|cause| cause.kind == CauseKind::Timeout)
}

/// Whether nothing shows that the member is down, and this command has not waited for it yet.
fn may_be_running(evidence: &Evidence, state: &MemberState, transport: &dyn Transport) -> bool {
    let is_stopped = evidence.service_of(state).is_some_and(|service| !service.is_active());
    let has_no_peers = state.connected_peers.as_ref().is_some_and(Vec::is_empty);
    if is_stopped || has_no_peers || transport.responsiveness(&state.endpoint) != Responsiveness::Unknown {
        return false;
    }

    // Without a route there is nothing to wait for, but the peer connections of a dead host may still be open.
    let has_no_route = has_no_connection(state)
        && state.cause.as_ref().is_some_and(|cause| cause.kind == CauseKind::Connect)
        && state.symptom() != Some(Symptom::ConnectionRefused);
    has_timed_out(state) || has_no_route && state.has_connected_peers()
}
