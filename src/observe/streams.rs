//! etcd's own peer connections, according to its metrics and its log.
//!
//! Each member opens a Raft stream to every peer. A probe from a shell can succeed where that fails, for example if
//! a firewall rule matches etcd's user or the process has an outdated CA.

use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::cluster::member::Id;
use crate::cluster::observed::{MemberHealth, MemberState};
use crate::observe::Evidence;
use crate::op::SearchLog;
use crate::op::comparison::host_or_endpoint;
use crate::op::host::RecentLog;
use crate::op::host::search_log::{FAILED_PROBE, STREAM_READER};
use crate::transport::{Transport, query_host};

/// etcd logs a failing probe every 5 seconds.
const MAX_PROBE_AGE_SECONDS: u64 = 12;

/// The Raft stream that one member opens to another. Members are named by host, or else by endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stream {
    pub from: String,
    pub to: String,
    pub state: StreamState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamState {
    /// The log shows an open stream.
    Established,
    /// The metric shows an active peer, and the log shows nothing. A stream in the opposite direction also sets the
    /// metric, until the member's own dial times out.
    Active,
    /// The metric shows an active peer, but the log shows no open stream yet.
    Dialing,
    /// The metric shows an inactive peer, and the log shows nothing. One failed request can leave the metric so.
    Inactive,
    /// The log shows that the member cannot connect.
    Failing,
    Unknown,
}

impl StreamState {
    pub fn is_down(self) -> bool {
        matches!(self, Self::Inactive | Self::Failing)
    }

    fn from_metric_and_log(is_active: Option<bool>, is_logged_open: Option<bool>) -> Self {
        match (is_active, is_logged_open) {
            (_, Some(true)) => Self::Established,
            (Some(true), Some(false)) => Self::Dialing,
            (_, Some(false)) => Self::Failing,
            (Some(true), None) => Self::Active,
            (Some(false), None) => Self::Inactive,
            (None, None) => Self::Unknown,
        }
    }
}

/// The hosts whose log may be read.
#[derive(Clone, Copy)]
pub struct LogAccess<'a> {
    pub hosts: &'a [String],
    /// Read the logs even if the metrics show that all peers are active.
    pub always: bool,
}

/// The streams between all healthy members. `evidence` must include the metrics.
pub async fn check_streams(
    evidence: &Evidence,
    logs: LogAccess<'_>,
    transport: &dyn Transport,
    timeout: Span,
) -> Vec<Stream> {
    let healthy = evidence.observed.members.iter().filter(|state| state.standing == MemberHealth::Healthy);
    let members: Vec<(&MemberState, Id)> =
        healthy.filter_map(|state| Some((state, state.member.as_ref()?.id))).collect();

    let outgoing = members.iter().map(async |&(source, own)| {
        let peers = || members.iter().filter(|(_, id)| *id != own);
        let metric = |peer: Id| evidence.metrics.get(&source.endpoint)?.is_peer_active(source.version, own, peer);
        let needs_log = peers().any(|(_, peer)| logs.always || metric(*peer) != Some(true));
        let log = match source.host.as_ref().filter(|host| needs_log && logs.hosts.contains(host)) {
            Some(host) => query_host(host, SearchLog::PEER_STREAMS, transport, timeout).await.unwrap_or_default(),
            None => RecentLog::default(),
        };

        let streams = peers().map(|(target, peer)| Stream {
            from: host_or_endpoint(source),
            to: host_or_endpoint(target),
            state: StreamState::from_metric_and_log(metric(*peer), is_logged_open(&log, *peer)),
        });
        streams.collect::<Vec<_>>()
    });
    join_all(outgoing).await.concat()
}

/// The last event of the stream decides. A failed probe is logged late, so it counts only if there is no such event.
fn is_logged_open(log: &RecentLog, peer: Id) -> Option<bool> {
    let peer = peer.to_string();
    let newest_first = || log.lines.iter().rev().filter(|line| line.text.contains(&peer));
    if let Some(event) = newest_first().find(|line| STREAM_READER.iter().all(|word| line.text.contains(word))) {
        return Some(event.text.contains("established"));
    }
    let mut recent = newest_first().filter(|line| line.age <= MAX_PROBE_AGE_SECONDS);
    recent.any(|line| FAILED_PROBE.iter().any(|pattern| line.text.contains(pattern))).then_some(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::host::search_log::RecentLine;

    const OPENED: &str = "rafthttp: established a TCP streaming connection with peer abc1 (stream Message reader)";
    const ACCEPTED: &str = "rafthttp: established a TCP streaming connection with peer abc1 (stream Message writer)";
    const LOST: &str = r#"{"msg":"lost TCP streaming connection with remote peer","stream-reader-type":"stream Message","remote-peer-id":"abc1"}"#;
    const PROBE: &str = r#"{"msg":"prober detected unhealthy status","remote-peer-id":"abc1"}"#;

    fn logged(age: u64, lines: &[&str]) -> Option<bool> {
        let lines = lines.iter().map(|text| RecentLine { age, text: (*text).to_owned() }).collect();
        is_logged_open(&RecentLog { lines }, Id(0xabc1))
    }

    #[test]
    fn only_the_last_event_of_the_own_stream_counts() {
        assert_eq!(logged(1, &[LOST, OPENED, PROBE]), Some(true));
        assert_eq!(logged(1, &[OPENED, LOST, ACCEPTED]), Some(false));
        assert_eq!(logged(1, &[ACCEPTED, &OPENED.replace("abc1", "def2")]), None);
    }

    #[test]
    fn a_failed_probe_counts_only_while_it_repeats() {
        assert_eq!([logged(4, &[PROBE]), logged(60, &[PROBE])], [Some(false), None]);
    }
}
