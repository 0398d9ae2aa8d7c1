//! Diagnoses an unhealthy member from its service, its log and its peers' logs. Used by `health` and by waits.

use super::line::{extract_message, is_about_request, is_warning, match_sign};
use super::{Explanation, Reason, explain, find_known_sign, from_sign, new_explanation, peers, schemes};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::host::service::ServiceState;
use crate::host::service::signs::{HAS_LEADER, HOST, RAFT_STATE, READY, When, replace_command, start_command};
use crate::host::sightings::is_configured_as;
use crate::op::host::search_log::{RECENT_SECONDS, RecentLine, RecentLog};
use crate::op::{Observations, SearchLog};

/// A fault counts as permanent only while its message is at most this many seconds old. An older one may have been repaired.
pub(super) const MAX_FRESH_AGE_SECS: u64 = 12;

/// What is known about one member and its host.
#[derive(Clone, Copy, Debug, Default)]
pub struct MemberEvidence<'a> {
    pub host: &'a str,
    pub state: Option<&'a MemberState>,
    /// The member from the current member list, or else from the last known one.
    pub member: Option<&'a Member>,
    pub service: Option<&'a ServiceState>,
    pub log: Option<&'a RecentLog>,
}

impl<'a> MemberEvidence<'a> {
    /// The host as `observed` shows it.
    pub fn from_observed(host: &'a str, observed: &'a Observed) -> Self {
        let mut rows = observed.members.iter().filter(|state| state.host.as_deref() == Some(host));
        let state = rows.clone().find(|state| state.member.is_some()).or_else(|| rows.next());
        Self { host, state, member: state.and_then(|state| state.member.as_ref()), service: None, log: None }
    }

    /// The registered peer URLs. Without a member list, those of the inventory are used.
    pub(super) fn peer_urls(&self, cluster: &'a ClusterConfig) -> Vec<&'a str> {
        match self.member {
            Some(member) => member.peer_urls.iter().map(String::as_str).collect(),
            None => cluster.host(self.host).and_then(|host| host.peer_url.as_deref()).into_iter().collect(),
        }
    }

    /// Whether this peer is healthy or, without quorum, at least running. Only failed connections to such peers count
    /// as evidence.
    pub fn is_working_peer(&self, observed: &Observed) -> bool {
        if observed.quorum_verified {
            return self.member.is_some() && self.state.is_some_and(|state| state.standing == MemberHealth::Healthy);
        }
        match self.service {
            Some(service) => service.is_active() && service.process.main_pid.is_some(),
            None => self.state.is_some_and(|state| state.standing != MemberHealth::Unreachable),
        }
    }
}

/// An unhealthy member, and the other hosts of its cluster.
#[derive(Clone, Debug)]
pub struct Investigation<'a> {
    pub cluster: &'a ClusterConfig,
    pub observed: &'a Observed,
    pub subject: MemberEvidence<'a>,
    pub others: Vec<MemberEvidence<'a>>,
}

/// A unit is already active while its container is being created. Refused peer connections are then not a network
/// fault.
fn explain_starting_container(service: &ServiceState) -> Option<Explanation> {
    let is_early =
        service.process.main_pid.is_none() || service.process.age.is_some_and(|age| age < MAX_FRESH_AGE_SECS);
    (service.config.container.is_some() && is_early && service.network.ports_open.is_empty()).then(|| {
        let hint = Hint::when("Check again in a few seconds", etcdops("health"))
            .otherwise(Hint::when("If this lasts", etcdops("logs").arg(HOST)));
        new_explanation(Reason::Stopped, "the service is active, but etcd has not opened its ports yet", hint)
    })
}

impl<'a> Investigation<'a> {
    /// Queries the logs needed to diagnose the member on `host`.
    pub fn gather(
        cluster: &'a ClusterConfig,
        observed: &'a Observed,
        host: &'a str,
        service: &'a ServiceState,
        observations: &'a Observations,
    ) -> Self {
        let with_log = |party: MemberEvidence<'a>| MemberEvidence {
            log: SearchLog::for_service(service).and_then(|search| observations.query_host(party.host, search).ok()),
            ..party
        };

        let others = cluster.hosts.iter().filter(|other| other.name != host);
        let others = others.map(|other| MemberEvidence::from_observed(&other.name, observed));
        Self {
            cluster,
            observed,
            subject: with_log(MemberEvidence {
                service: Some(service),
                ..MemberEvidence::from_observed(host, observed)
            }),
            others: others.map(|other| if other.is_working_peer(observed) { with_log(other) } else { other }).collect(),
        }
    }

    /// The cause, if it is known.
    pub fn cause(&self) -> Option<Explanation> {
        let service = self.subject.service?;
        if let Some(copied) = self.explain_copied_data(service) {
            return Some(copied);
        }

        let on_host = explain(service, self.observed.is_new_on(self.subject.host))
            .or_else(|| explain_starting_container(service));
        let sign = find_known_sign(service).map(|(sign, _)| sign);
        if !service.changes.fenced && sign.is_some_and(|sign| sign.reason == Reason::PeersUnreachable) {
            return peers::explain_rejected_join(self).or(on_host);
        }

        let blames_peers = sign.map_or_else(|| service.start_timed_out(), |sign| sign.when == When::Starting);
        if service.changes.fenced || on_host.is_some() && !blames_peers {
            return on_host;
        }

        let found = self
            .find_cause_in_own_log(service)
            .or_else(|| schemes::explain_mismatch(self))
            .or_else(|| peers::explain_failed_link(self));
        let found = found.or_else(|| self.explain_ahead_of_cluster(service));

        // If the recent log no longer has the message, its cause was repaired.
        let is_outdated = self.subject.log.is_some() && sign.is_some_and(|sign| sign.when == When::Starting);
        found.or(on_host.filter(|_| !is_outdated))
    }

    /// The evidence for an unknown cause, as sentences. `None`: the host was not inspected.
    pub fn evidence(&self) -> Option<String> {
        let service = self.subject.service?;
        let searched = [&self.subject].into_iter().chain(&self.others).filter(|party| party.log.is_some());
        let searched: Vec<&str> = searched.map(|party| party.host).collect();
        let logs = match searched.as_slice() {
            [] => "No log could be searched".to_owned(),
            [host] => format!("The log of {host} has no known error"),
            hosts => format!("The logs of {} have no known error", hosts.join(", ")),
        };
        let lines = service.logs.last.iter().chain(self.lines_since_start(self.subject.log).map(|line| &line.text));
        let warning = lines.rev().find(|line| is_warning(line) && !is_about_request(line));
        let warning = warning.map_or_default(|line| format!(". Last warning: {}", extract_message(line)));
        Some(format!("The service is {}. {logs}{warning}", service.unit.active))
    }

    /// The recent lines of a log that are not older than the subject's process.
    pub(super) fn lines_since_start(
        &self,
        log: Option<&'a RecentLog>,
    ) -> impl DoubleEndedIterator<Item = &'a RecentLine> + use<'a> {
        let age =
            self.subject.service.and_then(|service| service.process.age).unwrap_or(RECENT_SECONDS).min(RECENT_SECONDS);
        log.into_iter().flat_map(|log| &log.lines).filter(move |line| line.age <= age)
    }

    /// The subject's recent lines since it last had a leader, newest first.
    pub(super) fn unresolved_lines(&self) -> impl Iterator<Item = &'a RecentLine> + use<'a> {
        let resolves = |line: &RecentLine| HAS_LEADER.iter().chain(&[READY]).any(|pattern| line.text.contains(pattern));
        self.lines_since_start(self.subject.log).rev().take_while(move |line| !resolves(line))
    }

    /// The data directory has the ID of a member that belongs on another host, as after the cloning of a machine.
    fn explain_copied_data(&self, service: &ServiceState) -> Option<Explanation> {
        let own = self.subject.member?;
        let found = service.storage.ids?.member;
        let original = self.others.iter().find(|other| other.member.is_some_and(|member| member.id == found))?;

        // With the settings of that member, SSH leads to its host.
        let is_copy = own.has_started() && own.id != found && !is_configured_as(service, original.member?);
        is_copy.then(|| {
            let text = format!("the data directory is a copy of the data of {} (member {found})", original.host);
            Explanation { is_permanent: true, ..new_explanation(Reason::DataLost, text, replace_command()) }
        })
    }

    /// A member cannot finish its start if it has committed more entries than the cluster has.
    fn explain_ahead_of_cluster(&self, service: &ServiceState) -> Option<Explanation> {
        let lines = service.logs.last.iter().chain(self.lines_since_start(self.subject.log).map(|line| &line.text));
        let line = lines.rev().find(|line| line.contains(RAFT_STATE) && !is_about_request(line))?;
        let own: u64 = line.split_once("commit: ")?.1.split(',').next()?.parse().ok()?;
        let working_peers = self.others.iter().filter(|other| other.is_working_peer(self.observed));
        let cluster = working_peers.filter_map(|other| other.state?.raft_index).max()?;
        // The others may have been queried before this member was stopped.
        let has_settled = service.process.age.is_some_and(|age| age >= MAX_FRESH_AGE_SECS);
        (self.observed.quorum_verified && has_settled && own > cluster).then(|| Explanation {
            text: format!(
                "etcd has committed {own} Raft entries, but the cluster has only {cluster}. It may have data that the other members lost"
            ),
            hint: Hint::when("Do not replace {host}. Compare the data of all members", etcdops("recover")),
            reason: Reason::AheadOfCluster,
            is_permanent: true,
            evidence: Some(format!("Log: {}", extract_message(line))),
        })
    }

    /// A fault that the running etcd reports about itself.
    fn find_cause_in_own_log(&self, service: &ServiceState) -> Option<Explanation> {
        let (sign, line) = self.unresolved_lines().find_map(|line| {
            match_sign(&line.text, false).filter(|sign| sign.when.includes_running()).map(|sign| (sign, line))
        })?;
        let found = from_sign(sign, &line.text, service, self.observed.is_new_on(self.subject.host));
        if found.reason.is_lost() {
            return Some(found);
        }
        // etcd is running, so `start` would do nothing.
        let start = start_command();
        let restart = etcdops("restart").arg(HOST);
        let hint =
            found.hint.map(str::to_owned, |command| if *command == start { restart.clone() } else { command.clone() });
        Some(Explanation {
            hint,
            reason: Reason::Impaired,
            is_permanent: found.is_permanent && line.age <= MAX_FRESH_AGE_SECS,
            ..found
        })
    }
}
