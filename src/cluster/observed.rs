//! The cluster state as reported by its members. Unreachable members are included, with the cause.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::certificate::Certificate;
use super::doubt::Doubt;
use super::member::{Id, Member, MemberIds};
use super::model::{Model, ModelMember};
use super::proxy::Proxy;
use super::side::ServingSide;
use super::version::Version;
use crate::cluster::runs::placement::Placement;

/// Why a query failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CauseKind {
    Dns,
    /// Connection refused, no route, reset.
    Connect,
    Timeout,
    Tls,
    Auth,
    /// etcd responded with an error.
    Etcd,
    /// The host's shell could not be used (ssh, sudo).
    Shell,
}

/// A detail of a failed query that changes the diagnosis. `CauseKind` is the coarser value of the JSON output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// The host is up, and nothing listens on the port.
    ConnectionRefused,
    /// The port accepts the connection and sends nothing.
    Silent,
    /// The server speaks another protocol.
    NotEtcd,
    /// The server certificate has expired.
    CertificateExpired,
    /// The server rejects the client certificate, which has expired.
    ClientCertificateExpired,
    /// The server rejects the client certificate, whose CA has expired.
    CaExpired,
    /// The server's certificate chain breaks a rule of X.509, for example because an issuer is not a CA.
    ChainInvalid,
    /// A certificate is not valid yet, or is valid by the clock of only one side.
    ClockSkew,
    /// The server certificate is not valid for the name in the URL.
    NameMismatch,
    /// The port requires TLS, and the URL has the scheme `http`.
    TlsRequired,
    /// No trusted CA has signed the server certificate.
    UnknownCa,
    /// The server requires a client certificate, or rejects the one that was sent.
    ClientCertificateRejected,
    /// etcd rejects the user name or the password.
    LoginRejected,
    /// The SSH login was rejected or not completed.
    SshDenied,
    /// A prompt of sudo was not answered, or the answer was rejected.
    SudoDenied,
    /// The login to a spare host would have prompted, and the command can do without that host.
    LoginNotNeeded,
    /// The jump host or the proxy has failed, so nothing is known about the host behind it.
    ProxyFailed,
    /// A change was not sent, because a login has waited for the operator since its guards were checked.
    ChecksOutdated,
    /// sshd responds, but the connection, the session or the shell is refused.
    SshRestricted,
    /// sshd responds, but does not forward connections to etcd's port.
    ForwardingDisabled,
    /// kubectl is not installed.
    KubectlMissing,
    /// kubectl cannot log in to the Kubernetes API.
    KubectlLoginFailed,
    /// The Kubernetes API denies a verb.
    KubectlDenied,
    /// A client changed the v2 store during a migration.
    V2StoreChanged,
    /// A member still has v2 data after its deletion.
    V2DataRemains,
    /// A migration could not copy every key.
    KeysNotCopied,
}

impl Symptom {
    /// Whether an SSH login has failed, which says nothing about etcd or its host.
    pub const fn is_failed_login(self) -> bool {
        matches!(self, Self::SshDenied | Self::ProxyFailed)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cause {
    pub kind: CauseKind,
    #[serde(skip)]
    pub symptom: Option<Symptom>,
    /// For humans only. Code branches on `kind` and `symptom`.
    pub message: String,
}

impl Cause {
    pub fn new(kind: CauseKind, message: impl Into<String>) -> Self {
        Self { kind, symptom: None, message: message.into() }
    }
}

/// A query that returned an error, so that its result is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedQuery {
    pub operation: String,
    /// The host or endpoint.
    pub target: String,
    pub message: String,
}

impl fmt::Display for FailedQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "failed to {} on {}: {}", self.operation, self.target, self.message)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    Leader,
    Follower,
    Learner,
    Unstarted,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberHealth {
    Healthy,
    Unhealthy,
    #[default]
    Unreachable,
}

/// The observed state of a member, or of an endpoint whose member is unknown.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MemberState {
    /// `None` for an endpoint that has not reported its member.
    pub member: Option<Member>,
    /// The inventory's host, if known.
    pub host: Option<String>,
    /// The client URL that was queried.
    pub endpoint: String,
    pub standing: MemberHealth,
    pub role: Option<Role>,
    pub version: Option<Version>,
    pub latency_ms: Option<f64>,
    /// The mean WAL fsync since the last check. Only `health` measures it.
    #[serde(skip)]
    pub fsync_ms: Option<f64>,
    /// Bytes.
    pub db_size: Option<u64>,
    /// Bytes.
    pub db_size_in_use: Option<u64>,
    /// Bytes.
    pub db_quota: Option<u64>,
    pub raft_term: Option<u64>,
    pub raft_index: Option<u64>,
    pub raft_applied_index: Option<u64>,
    pub revision: Option<u64>,
    /// `NOSPACE`, `CORRUPT`, from Status.errors; `None` if the version does not report them.
    pub alarms: Option<Vec<String>>,
    /// The leader that this member knows.
    pub leader: Option<Id>,
    /// The cluster ID in this member's response header.
    pub cluster_id: Option<Id>,
    /// The earliest expiry on the certificate chain of its client port; `None` without TLS, or not seen.
    pub certificate_not_after: Option<jiff::Timestamp>,
    /// The first CA on that chain to expire.
    #[serde(skip)]
    pub trusted_ca: Option<Arc<Certificate>>,
    /// Whether its member list matches that of the other members.
    #[serde(default)]
    pub own_list: MemberListView,
    pub cause: Option<Cause>,
    /// For an unreachable member, the names of the reachable members that are connected to it. `None`: unknown.
    #[serde(skip)]
    pub connected_peers: Option<Vec<String>>,
    /// The member is unreachable from this machine, but is probably running. See `observe::reach`.
    #[serde(skip)]
    pub is_out_of_reach: bool,
    /// What the host of an unreachable member shows. `None`: etcd is ready there, or the host was not inspected.
    #[serde(skip)]
    pub process_down: Option<ProcessDown>,
    /// The other host whose client URL etcd lists for this member. `member` then has the name and URL of its own host.
    #[serde(skip)]
    pub listed_as: Option<String>,
}

/// Why etcd does not serve on a host that responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessDown {
    Stopped,
    /// It has exited, and the service manager is about to start it again.
    Crashing,
    /// It runs, and has yet to join the cluster or to find a leader.
    Starting,
}

/// A member's own member list (IDs, peer URLs, learners) compared with that of the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberListView {
    /// The member did not report its list. Learners of older versions never do.
    #[default]
    Unknown,
    Same,
    /// The lists differ. Contains a description of the difference.
    Other(String),
}

impl MemberState {
    pub fn id(&self) -> Option<Id> {
        self.member.as_ref().map(|member| member.id)
    }

    /// The state in a word or two, for tables and menus.
    pub fn status_label(&self) -> &'static str {
        match (self.standing, self.process_down) {
            (MemberHealth::Healthy, _) => "healthy",
            (MemberHealth::Unhealthy, _) => "unhealthy",
            (MemberHealth::Unreachable, Some(ProcessDown::Stopped)) => "stopped",
            (MemberHealth::Unreachable, Some(ProcessDown::Crashing)) => "crashing",
            (MemberHealth::Unreachable, Some(ProcessDown::Starting)) => "starting",
            (MemberHealth::Unreachable, None) if self.role == Some(Role::Unstarted) => "not started",
            (MemberHealth::Unreachable, None) if self.is_out_of_reach => "out of reach",
            (MemberHealth::Unreachable, None) => "unreachable",
        }
    }

    /// Like [`Self::status_label`], if the host was not inspected. A refused connection shows that the host is reachable.
    pub fn status_label_from_port(&self) -> &'static str {
        if self.symptom() == Some(Symptom::ConnectionRefused) { "not listening" } else { self.status_label() }
    }

    pub fn is_voter(&self) -> bool {
        self.member.as_ref().is_some_and(|member| !member.learner)
    }

    pub fn has_connected_peers(&self) -> bool {
        self.connected_peers.as_ref().is_some_and(|peers| !peers.is_empty())
    }

    /// Whether the member counts as up although this machine cannot reach it.
    pub fn is_up_for_peers(&self) -> bool {
        self.is_out_of_reach && self.has_connected_peers()
    }

    pub fn symptom(&self) -> Option<Symptom> {
        self.cause.as_ref()?.symptom
    }

    /// etcd responds, but does not show its status with these credentials.
    pub fn denies_access(&self) -> bool {
        self.cause.as_ref().is_some_and(|cause| cause.kind == CauseKind::Auth)
    }

    /// The share of free pages in its database file, if its version reports the size in use.
    pub fn free_percent(&self) -> Option<u64> {
        let size = self.db_size?;
        let in_use = self.db_size_in_use?;
        (size.saturating_sub(in_use) * 100).checked_div(size)
    }

    /// The state of an endpoint that has not responded.
    pub fn unreachable(endpoint: &str) -> Self {
        Self { endpoint: endpoint.to_owned(), ..Self::default() }
    }
}

/// What was known about the cluster before this query.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastKnownState {
    pub cluster_id: Option<Id>,
    /// The highest observed revision, or 0 if unknown.
    pub revision: u64,
    pub members: Vec<Member>,
    #[serde(default, skip_serializing_if = "FormerIds::is_empty")]
    pub earlier: FormerIds,
    #[serde(default, skip_serializing_if = "Placement::is_empty")]
    pub placement: Placement,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication: Option<Authentication>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<AcceptedState>,
}

/// The state that the operator has last declared correct.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptedState {
    pub cluster_id: Id,
    pub at: jiff::Timestamp,
    pub revision: u64,
}

impl AcceptedState {
    /// Whether a copy of the data has writes that the operator has abandoned, because it is older but has a higher
    /// revision.
    pub fn abandons(self, cluster_id: Option<Id>, taken: jiff::Timestamp, revision: u64) -> bool {
        cluster_id == Some(self.cluster_id) && taken < self.at && revision > self.revision
    }
}

/// The IDs that a cluster and its members had before restores and rebuilds, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FormerIds {
    pub clusters: Vec<Id>,
    pub members: Vec<Id>,
}

impl FormerIds {
    pub fn is_empty(&self) -> bool {
        self.clusters.is_empty() && self.members.is_empty()
    }

    /// Adds a former state of the cluster.
    pub fn add(&mut self, cluster: Option<Id>, members: &[Member]) {
        self.clusters.extend(cluster.filter(|id| !self.clusters.contains(id)));
        for member in members {
            if !self.members.contains(&member.id) {
                self.members.push(member.id);
            }
        }
    }
}

impl LastKnownState {
    /// Prepares a recovery from a host that the operator chose. If that host was retired, clears the list of retired
    /// hosts.
    #[must_use]
    pub fn with_chosen_host(mut self, host: Option<&str>) -> Self {
        if host.is_some_and(|host| self.placement.retired.contains_key(host)) {
            self.placement.retired.clear();
        }
        self
    }

    /// The highest observed revision of `cluster`, or 0 if this state belongs to another cluster.
    pub fn revision_of(&self, cluster: Option<Id>) -> u64 {
        if self.cluster_id.is_none() || self.cluster_id == cluster { self.revision } else { 0 }
    }
}

/// Everything that the members reported.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Observed {
    pub cluster_id: Option<Id>,
    pub leader: Option<Id>,
    /// Whether a linearizable read succeeded.
    #[serde(rename = "quorum_proved")]
    pub quorum_verified: bool,
    /// The revision that this read returned. No member has a newer committed one.
    #[serde(default)]
    pub read_revision: Option<u64>,
    /// The version to which the cluster is being downgraded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub downgrade_to: Option<Version>,
    /// Whether the member list came from a member (serializable) or is only what the inventory lists.
    pub member_list_known: bool,
    pub members: Vec<MemberState>,
    /// Endpoints served by a grpc-proxy. They are not in `members`.
    #[serde(skip)]
    pub proxies: Vec<Proxy>,
    /// From the cluster's record on this machine.
    #[serde(skip)]
    pub doubt: Doubt,
    /// The revision in that record before the first query. Another process may record a later one meanwhile.
    #[serde(skip)]
    pub recorded_revision: Option<u64>,
    /// A revision at which the voters now have another hash than that record. Only `health` checks this.
    #[serde(skip)]
    pub refuted_revision: Option<u64>,
    /// Every group of members that serves requests, including groups with another cluster ID.
    #[serde(skip)]
    pub sides: Vec<ServingSide>,
    /// Known only if both the keys and the leases were counted.
    #[serde(skip)]
    pub permanent_keys: Option<PermanentKeys>,
    #[serde(skip)]
    pub authentication: Option<Authentication>,
    /// The queries whose failure has left a gap in the fields above.
    #[serde(skip)]
    pub failed_queries: Vec<FailedQuery>,
}

/// What the replies of a cluster show about its authentication, from the least to the most restricted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Authentication {
    Disabled,
    /// Users or roles were created. A client with a certificate cannot learn more without a Raft proposal.
    Configured,
    Enabled,
}

/// The number of keys without a lease. It is a range, because leases come and go while they are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PermanentKeys {
    pub at_least: u64,
    pub at_most: u64,
}

impl Observed {
    /// The sides that serve under the cluster's ID, if there are several.
    pub fn forks(&self) -> Vec<&ServingSide> {
        let own: Vec<&ServingSide> =
            self.sides.iter().filter(|side| Some(side.cluster_id) == self.cluster_id).collect();
        if own.len() > 1 { own } else { Vec::new() }
    }

    /// Whether several leaders serve under one cluster ID. `members` then describes only one side.
    pub fn is_forked(&self) -> bool {
        !self.forks().is_empty()
    }

    /// The entries of etcd's member list, each with its observed state.
    fn listed_members(&self) -> impl Iterator<Item = (&MemberState, &Member)> {
        self.members.iter().filter_map(|state| Some((state, state.member.as_ref()?)))
    }

    /// Omits endpoints that are known to be outside the member list, because they may belong to another cluster.
    fn possible_members(&self) -> impl Iterator<Item = &MemberState> {
        self.members.iter().filter(|state| state.member.is_some() || !self.member_list_known)
    }

    /// Whether the cluster is known to have quorum.
    pub fn is_serving(&self) -> bool {
        self.quorum_verified || self.model().has_quorum()
    }

    /// Whether a member has reported the cluster ID and the member list.
    pub fn is_identified(&self) -> bool {
        self.member_list_known && self.cluster_id.is_some()
    }

    /// Whether [`Version::restricts_maintenance`] applies to any member.
    pub fn restricts_maintenance(&self) -> bool {
        self.members.iter().filter_map(|state| state.version).any(Version::restricts_maintenance)
    }

    /// The lowest version that a member reports.
    pub fn lowest_version(&self) -> Option<Version> {
        self.possible_members().filter_map(|state| state.version).min()
    }

    /// The lowest version, if it is a release of etcd 2.
    pub fn etcd_2_version(&self) -> Option<Version> {
        self.lowest_version().filter(|version| !version.has_v3_api())
    }

    /// The leader's version, if it has no call to transfer leadership.
    pub fn leader_version_without_transfer(&self) -> Option<Version> {
        self.by_id(self.leader?)?.version.filter(|version| !version.can_transfer_leadership())
    }

    pub fn out_of_reach(&self) -> impl Iterator<Item = &MemberState> {
        self.members.iter().filter(|state| state.is_out_of_reach)
    }

    pub fn by_id(&self, id: Id) -> Option<&MemberState> {
        self.members.iter().find(|state| state.member.as_ref().is_some_and(|member| member.id == id))
    }

    pub fn on_host(&self, host: &str) -> Option<&MemberState> {
        self.members.iter().find(|state| state.host.as_deref() == Some(host))
    }

    /// Whether etcd on this host has never had data: it has no member, or one that has never started.
    pub fn is_new_on(&self, host: &str) -> bool {
        if let Some((_, member)) = self.listed_members().find(|(state, _)| state.host.as_deref() == Some(host)) {
            return !member.has_started();
        }
        // A started member whose host is unknown may be on this one.
        self.member_list_known
            && self.listed_members().all(|(state, member)| state.host.is_some() || !member.has_started())
    }

    /// The current member list, falling back to the last known one.
    pub fn members_or_last_known<'a>(&'a self, before: &'a LastKnownState) -> Vec<&'a Member> {
        let listed: Vec<&Member> = self.listed_members().map(|(_, member)| member).collect();
        if listed.is_empty() {
            return before.members.iter().collect();
        }
        listed
    }

    /// The highest revision that a member reports. Ignores endpoints outside the member list.
    pub fn highest_revision(&self) -> Option<u64> {
        self.possible_members().filter_map(|state| state.revision).max()
    }

    /// The IDs that the data directory of this member has.
    pub fn ids_of(&self, state: &MemberState) -> Option<MemberIds> {
        Some(MemberIds { cluster: self.cluster_id?, member: state.id()? })
    }

    /// Merges this observation into the last known state.
    pub fn merge_with_last_known(&self, before: &LastKnownState) -> LastKnownState {
        let mut earlier = before.earlier.clone();
        if before.cluster_id.zip(self.cluster_id).is_some_and(|(then, now)| then != now) {
            earlier.add(before.cluster_id, &before.members);
        }

        LastKnownState {
            earlier,
            placement: before.placement.clone(),
            accepted: before.accepted,
            // Members that have lost their data start without authentication.
            authentication: self.authentication.max(before.authentication),
            cluster_id: self.cluster_id.or(before.cluster_id),
            revision: self.highest_revision().unwrap_or_default().max(before.revision),
            members: self.members_or_last_known(before).into_iter().cloned().collect(),
        }
    }

    /// The model that a plan starts from: the members that etcd lists. Healthy ones are up.
    pub fn model(&self) -> Model {
        let members = self.listed_members().map(|(state, member)| ModelMember {
            id: Some(member.id),
            name: member.name.clone(),
            host: state.host.clone(),
            peer_urls: member.peer_urls.clone(),
            client_urls: member.client_urls.clone(),
            learner: member.learner,
            up: state.standing == MemberHealth::Healthy,
            version: state.version,
        });
        let out_of_reach = self.out_of_reach().filter_map(MemberState::id).collect();
        let mut model =
            Model { cluster_id: self.cluster_id, members: members.collect(), out_of_reach, ..Model::default() };

        if self.quorum_verified {
            model.has_unobserved_quorum = model.voter_count() > 0 && !model.has_quorum();
            return model;
        }

        // If enough voters are running, the lack of quorum has another cause, and starting more would not help.
        let waiting = self.waiting_voters();
        if model.healthy_voters() + waiting.len() < model.quorum_size() {
            model.waiting = waiting;
        }
        model
    }

    /// Voters that respond but have no leader.
    fn waiting_voters(&self) -> BTreeSet<Id> {
        let is_waiting = |state: &MemberState| {
            // The others refuse a member with an expired certificate.
            let is_refused = state.cause.as_ref().is_some_and(|cause| cause.kind == CauseKind::Tls);
            let is_separate = matches!(state.own_list, MemberListView::Other(_));
            state.standing == MemberHealth::Unhealthy && state.leader.is_none() && !is_refused && !is_separate
        };
        let waiting = self
            .listed_members()
            .filter(|(state, member)| is_waiting(state) && member.has_started() && !member.learner);
        waiting.map(|(_, member)| member.id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_revision_is_ignored() {
        let member = Member {
            id: Id(1),
            name: "etcd-1".to_owned(),
            peer_urls: Vec::new(),
            client_urls: Vec::new(),
            learner: false,
        };
        let own = MemberState { member: Some(member), revision: Some(7), ..MemberState::default() };
        let stray = MemberState { revision: Some(1_000_000_007), ..MemberState::default() };
        let mut observed = Observed { member_list_known: true, members: vec![own, stray], ..Observed::default() };
        assert_eq!(observed.highest_revision(), Some(7));
        observed.member_list_known = false;
        assert_eq!(observed.highest_revision(), Some(1_000_000_007), "they cannot be distinguished");
    }
}
