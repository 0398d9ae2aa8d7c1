//! Watches whether the reachable members still receive messages from an unreachable one.
//!
//! An open peer connection proves nothing, because etcd can take minutes to notice that a host has lost power. The
//! leader and its followers exchange heartbeats, however, so their byte counters grow as long as both are running.

use std::collections::BTreeMap;
use std::time::Duration;

use super::reach::{fetch_metrics, find_connected_peers};
use crate::cluster::member::Id;
use crate::cluster::metrics::Metrics;
use crate::cluster::observed::MemberState;
use crate::transport::Transport;

pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A member is lost if it has sent nothing in this many polls, while other members have.
pub(super) const SILENT_POLLS: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PeerReport {
    Seen,
    Lost,
    Unknown,
}

pub(super) struct PeerWatch<'a> {
    peers: &'a [&'a MemberState],
    transport: &'a dyn Transport,
    /// `None` if no member list names the member.
    member: Option<Id>,
    /// The metrics by endpoint when the member was last seen, or when the watch began.
    baseline: BTreeMap<String, Metrics>,
    polls_since_baseline: usize,
    pub(super) report: PeerReport,
}

/// Whether the peers report their connections, and none has one to the member.
pub(super) fn is_disconnected(peers: &[&MemberState], metrics: &BTreeMap<String, Metrics>, member: Id) -> bool {
    find_connected_peers(peers, metrics, member).is_some_and(|connected| connected.is_empty())
}

impl<'a> PeerWatch<'a> {
    pub(super) fn new(
        member: Option<Id>,
        peers: &'a [&'a MemberState],
        baseline: BTreeMap<String, Metrics>,
        transport: &'a dyn Transport,
    ) -> Self {
        Self { peers, transport, member, baseline, polls_since_baseline: 0, report: PeerReport::Unknown }
    }

    /// Waits for one interval, and updates the report.
    pub(super) async fn poll(&mut self) {
        self.transport.pause(POLL_INTERVAL).await;
        self.update(1).await;
    }

    /// Updates the report after this many intervals have passed.
    pub(super) async fn update(&mut self, intervals: usize) {
        let Some(member) = self.member else { return };
        let metrics = fetch_metrics(self.peers, self.transport).await;
        self.polls_since_baseline += intervals;

        if self.has_sent(member, &metrics) {
            self.report = PeerReport::Seen;
            self.baseline = metrics;
            self.polls_since_baseline = 0;
            return;
        }

        // Only the leader hears from a follower, so a peer without metrics may be the one that does.
        let has_all_metrics = metrics.len() == self.peers.len() && self.baseline.len() == self.peers.len();
        let others_have_sent = self.peers.iter().filter_map(|peer| peer.id()).any(|peer| self.has_sent(peer, &metrics));
        let is_silent = self.polls_since_baseline >= SILENT_POLLS && has_all_metrics && others_have_sent;

        if is_silent && self.is_leader_watched(member) || is_disconnected(self.peers, &metrics, member) {
            self.report = PeerReport::Lost;
        } else if self.polls_since_baseline >= SILENT_POLLS {
            self.report = PeerReport::Unknown;
        }
    }

    /// Whether the heartbeats of the member would pass one of the peers. They do not if the leader is unreachable too.
    fn is_leader_watched(&self, member: Id) -> bool {
        let is_watched = |leader: Id| leader == member || self.peers.iter().any(|peer| peer.id() == Some(leader));
        self.peers.iter().filter_map(|peer| peer.leader).any(is_watched)
    }

    /// Whether any peer has received data from `sender` since the baseline.
    fn has_sent(&self, sender: Id, metrics: &BTreeMap<String, Metrics>) -> bool {
        self.baseline.iter().any(|(endpoint, before)| {
            let now = metrics.get(endpoint).and_then(|now| now.bytes_received_from(sender));
            now.is_some_and(|now| now > before.bytes_received_from(sender).unwrap_or(0.0))
        })
    }
}
