//! Decides whether a member that is not healthy is broken, or must be left alone.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::id::RunId;
use crate::cluster::member::Id;
use crate::cluster::metrics::Metrics;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Symptom};
use crate::host::service::signs::{STOP_TIMED_OUT, STOPPING};
use crate::host::service::{ActiveState, ServiceState};
use crate::op::{CallError, HttpRequest, Observations};
use crate::procedures::recovery::assess::read_data_dir;

/// The exit status after SIGTERM. A unit that runs a container reports it as a failure.
const TERMINATED: i32 = 143;

/// By host, a run of `stop` after which the member has served again.
pub type EndedStops = BTreeMap<String, RunId>;

/// What earlier observations add to an examination.
#[derive(Clone, Debug, Default)]
pub struct Earlier {
    pub ended_stops: EndedStops,
    /// The [`DownMember::traffic`] of members, from several heartbeats ago.
    pub traffic: BTreeMap<Id, String>,
}

/// Why a pass does nothing, and what the operator can do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    pub text: String,
    pub hint: Hint,
}

impl Reason {
    pub fn new(text: impl Into<String>, hint: impl Into<Hint>) -> Self {
        Self { text: text.into(), hint: hint.into() }
    }

    /// Begins the text with what has happened to the member.
    #[must_use]
    pub fn after(self, breakage: Breakage, host: &str) -> Self {
        Self { text: format!("{} {}", breakage.describe(host), self.text), ..self }
    }

    pub fn without_proof(host: &str) -> Self {
        Self::new(format!("The data on {host} may have writes that the cluster lacks."), etcdops("recover"))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DownMember {
    pub id: Id,
    /// The member's host, or its ID if the inventory has no host for it.
    pub name: String,
    pub state: Result<Broken, Exemption>,
    /// The bytes that the healthy voters have received from the member.
    pub traffic: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    pub kind: Breakage,
    /// Changes whenever the member takes part in the cluster. It shows a recovery between two passes.
    pub progress: String,
    /// How long the unit has been failed, by the host's monotonic clock.
    pub failed_for: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Breakage {
    Crashed,
    CrashLoop,
    /// etcd runs, and responds neither to this machine nor to its peers.
    Unresponsive,
    /// Neither the host nor the member responds, and no peer hears from it.
    Unreachable,
}

impl Breakage {
    /// Without a dead process, only the peers can tell a broken member from a broken route to it.
    fn needs_peers(self) -> bool {
        matches!(self, Self::Unresponsive | Self::Unreachable)
    }

    pub fn describe(self, host: &str) -> String {
        match self {
            Self::Crashed => format!("etcd on {host} has crashed."),
            Self::CrashLoop => format!("etcd on {host} keeps crashing."),
            Self::Unresponsive => format!("etcd on {host} does not respond."),
            Self::Unreachable => format!("{host} is unreachable."),
        }
    }
}

/// Why a member is never repaired without an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exemption {
    /// A learner, or a member that has never started.
    Joining,
    NotInInventory,
    NotInstalled,
    Fenced,
    Stopped,
    StoppedByRun(RunId),
    /// The unit is disabled or masked.
    Disabled,
    SeenByPeers(Vec<String>),
    /// etcd responds, or is starting.
    Running,
    Unknown(String),
}

impl Exemption {
    /// Whether somebody has taken the member out of service.
    pub fn is_deliberate(&self) -> bool {
        matches!(self, Self::Fenced | Self::Stopped | Self::StoppedByRun(_) | Self::Disabled)
    }

    pub fn explain(&self, host: &str) -> Reason {
        let text = match self {
            Self::Joining => format!("{host} has not finished joining the cluster."),
            Self::NotInInventory => format!("The host of member {host} is not in the inventory."),
            Self::NotInstalled => format!("The etcd unit was not found on {host}."),
            Self::Fenced => format!("etcd on {host} is fenced."),
            Self::Stopped => format!("etcd on {host} was stopped, and has not crashed."),
            Self::StoppedByRun(run) => format!("etcd on {host} was stopped by run {run}."),
            Self::Disabled => format!("The etcd unit on {host} is disabled or masked."),
            Self::SeenByPeers(peers) => format!("{host} is still connected to {}.", and_list(peers)),
            Self::Running => format!("etcd on {host} is running, but is not healthy."),
            Self::Unknown(cause) => format!("The state of {host} is unknown: {}.", cause.trim_end_matches('.')),
        };
        Reason::new(text, etcdops("health"))
    }
}

/// What the healthy members report about their connections to one member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct PeerView {
    connected: Vec<String>,
    /// Every healthy member has reported.
    is_complete: bool,
    /// The bytes that each of them has received from the member since its own start.
    traffic: String,
    /// The member's heartbeats would have been counted, and the counters have not changed.
    is_silent: bool,
}

/// `stop` is the run that has stopped the member. Returns `None` for an endpoint without a member.
pub(super) fn examine_member(
    row: &MemberState,
    stop: Option<&RunId>,
    earlier: &Earlier,
    observed: &Observed,
    observations: &Observations,
) -> Option<DownMember> {
    let member = row.member.as_ref()?;
    let Some(host) = &row.host else {
        let state = Err(Exemption::NotInInventory);
        return Some(DownMember { id: member.id, name: member.id.to_string(), state, traffic: String::new() });
    };

    let service = observations.service(host);
    let peers = read_peer_view(member.id, earlier.traffic.get(&member.id), observed, observations);
    let state = classify_member(row, stop, service, &peers).and_then(|kind| {
        let progress = read_progress(kind, host, &peers, observations)?;
        let failed_for = service.ok().and_then(|service| service.process.failed_for).map(Duration::from_secs);
        Ok(Broken { kind, progress, failed_for })
    });
    Some(DownMember { id: member.id, name: host.clone(), state, traffic: peers.traffic })
}

fn classify_member(
    row: &MemberState,
    stop: Option<&RunId>,
    service: Result<&ServiceState, &CallError>,
    peers: &PeerView,
) -> Result<Breakage, Exemption> {
    if row.member.as_ref().is_none_or(|member| member.learner || !member.has_started()) {
        return Err(Exemption::Joining);
    }
    if let Some(run) = stop {
        return Err(Exemption::StoppedByRun(run.clone()));
    }

    let kind = match service {
        Ok(service) => classify_service(service),
        Err(error) if error.is_unreachable() && !has_live_host(row) => Ok(Breakage::Unreachable),
        Err(error) => Err(Exemption::Unknown(error.message.clone())),
    };

    // The connection to a process that hangs stays open, and that to a host without power does so for minutes.
    let needs_peers = kind.as_ref().is_ok_and(|kind| kind.needs_peers());
    let is_connection_idle = needs_peers && peers.is_silent;
    if !peers.connected.is_empty() && !is_connection_idle {
        return Err(Exemption::SeenByPeers(peers.connected.clone()));
    }

    let kind = kind?;
    if row.standing != MemberHealth::Unreachable {
        return Err(Exemption::Running);
    }
    if needs_peers && !peers.is_complete {
        return Err(Exemption::Unknown("not all its peers report their connections".to_owned()));
    }
    Ok(kind)
}

/// Only a host that is up refuses or accepts a connection.
fn has_live_host(row: &MemberState) -> bool {
    matches!(row.symptom(), Some(Symptom::ConnectionRefused | Symptom::Silent))
}

fn classify_service(service: &ServiceState) -> Result<Breakage, Exemption> {
    if service.changes.fenced {
        return Err(Exemption::Fenced);
    }
    if service.unit.masked.is_some() || service.unit.enabled == Some(false) {
        return Err(Exemption::Disabled);
    }
    if !service.unit.exists {
        return Err(Exemption::NotInstalled);
    }
    if service.is_in_restart_loop() {
        return Ok(Breakage::CrashLoop);
    }

    match &service.unit.active {
        ActiveState::Inactive | ActiveState::Deactivating => Err(Exemption::Stopped),
        ActiveState::Failed if has_failed_while_stopping(service) => Err(Exemption::Stopped),
        ActiveState::Failed if service.is_verified_stopped() => Ok(Breakage::Crashed),
        ActiveState::Active => Ok(Breakage::Unresponsive),
        ActiveState::Failed | ActiveState::Activating | ActiveState::Reloading => Err(Exemption::Running),
        ActiveState::Other(_) | ActiveState::Unreported => {
            Err(Exemption::Unknown("the state of its unit is not recognized".to_owned()))
        }
    }
}

/// A deliberate stop also leaves a failed unit if etcd had to be killed, or if it runs in a container.
fn has_failed_while_stopping(service: &ServiceState) -> bool {
    let shows_stop = |line: &String| line.contains(STOP_TIMED_OUT) || STOPPING.iter().any(|sign| line.contains(sign));
    service.process.exit_status == Some(TERMINATED) || service.logs.last.iter().any(shows_stop)
}

fn read_peer_view(
    member: Id,
    earlier_traffic: Option<&String>,
    observed: &Observed,
    observations: &Observations,
) -> PeerView {
    let mut view = PeerView { is_complete: true, ..PeerView::default() };
    let mut counters = Vec::new();
    let mut counts_heartbeats = false;
    for peer in observed.members.iter().filter(|row| row.standing == MemberHealth::Healthy) {
        let Some(own) = peer.member.as_ref().filter(|own| !own.learner) else { continue };
        // A failed query leaves the view incomplete.
        let response = observations.http(HttpRequest::metrics(&peer.endpoint, Some(own.id)));
        let metrics = Metrics::parse(response.map_or("", |response| response.body.as_str()));

        match metrics.is_peer_active(peer.version, own.id, member) {
            Some(true) => view.connected.push(peer.host.clone().unwrap_or_else(|| own.name.clone())),
            Some(false) => {}
            None => view.is_complete = false,
        }

        // Heartbeats pass only between the leader and a follower.
        let received = metrics.bytes_received_from(member);
        counts_heartbeats |= received.is_some() && [Some(own.id), Some(member)].contains(&peer.leader);
        counters.push(format!("{}={}", own.id, received.unwrap_or_default()));
    }

    counters.sort();
    view.traffic = format!("received {}", counters.join(","));
    view.is_silent = counts_heartbeats && earlier_traffic == Some(&view.traffic);
    view
}

/// A member that rejoins appends to its WAL even in an idle cluster, because it publishes its client URLs. A member
/// that crashes at each start may still send messages, so its traffic does not count.
fn read_progress(
    kind: Breakage,
    host: &str,
    peers: &PeerView,
    observations: &Observations,
) -> Result<String, Exemption> {
    if kind.needs_peers() {
        return Ok(peers.traffic.clone());
    }
    let data_dir = read_data_dir(observations, host).map_err(|error| Exemption::Unknown(error.message.clone()))?;
    Ok(format!("wal {}", data_dir.last_index))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::cluster::member::Member;
    use crate::cluster::observed::{Cause, CauseKind};
    use crate::cluster::runs::summary::tests::sample;
    use crate::op::Fault;

    pub(crate) fn broken(kind: Breakage, progress: &str) -> DownMember {
        let state = Ok(Broken { kind, progress: progress.to_owned(), failed_for: None });
        DownMember { id: Id(3), name: "etcd-3".to_owned(), state, traffic: String::new() }
    }

    fn voter() -> MemberState {
        let urls = vec!["http://etcd-3:2379".to_owned()];
        let member =
            Member { id: Id(3), name: "etcd-3".to_owned(), peer_urls: urls.clone(), client_urls: urls, learner: false };
        MemberState { member: Some(member), ..MemberState::default() }
    }

    fn unit(active: &str, sub: &str) -> ServiceState {
        let mut service = ServiceState::default();
        service.unit.exists = true;
        service.unit.active = active.into();
        service.unit.sub = sub.to_owned();
        service
    }

    fn failed_unit(change: impl FnOnce(&mut ServiceState)) -> Result<Breakage, Exemption> {
        let mut service = unit("failed", "failed");
        change(&mut service);
        classify_service(&service)
    }

    fn disconnected() -> PeerView {
        PeerView { is_complete: true, ..PeerView::default() }
    }

    fn timeout() -> CallError {
        CallError::new(Fault::Connect, "inspect", "etcd-3", "no route to host")
    }

    #[test]
    fn a_crash_differs_from_a_stop() {
        assert_eq!(failed_unit(|service| service.process.exit_status = Some(137)), Ok(Breakage::Crashed));
        assert_eq!(classify_service(&unit("activating", "auto-restart")), Ok(Breakage::CrashLoop));
        assert_eq!(classify_service(&unit("inactive", "dead")), Err(Exemption::Stopped));
        assert_eq!(classify_service(&unit("deactivating", "stop-sigterm")), Err(Exemption::Stopped));
        assert_eq!(classify_service(&unit("activating", "start")), Err(Exemption::Running));
    }

    #[test]
    fn a_stop_that_leaves_a_failed_unit_is_still_deliberate() {
        assert_eq!(failed_unit(|service| service.process.exit_status = Some(TERMINATED)), Err(Exemption::Stopped));
        for line in [STOP_TIMED_OUT, "received signal; shutting down"] {
            assert_eq!(failed_unit(|service| service.logs.last.push(line.to_owned())), Err(Exemption::Stopped));
        }
    }

    #[test]
    fn a_fenced_disabled_or_masked_unit_is_left_alone() {
        assert_eq!(failed_unit(|service| service.changes.fenced = true), Err(Exemption::Fenced));
        assert_eq!(failed_unit(|service| service.unit.enabled = Some(false)), Err(Exemption::Disabled));
        assert_eq!(failed_unit(|service| service.unit.masked = Some("etcd".to_owned())), Err(Exemption::Disabled));
    }

    #[test]
    fn an_etcd_that_runs_outside_its_failed_unit_is_left_alone() {
        assert_eq!(failed_unit(|service| service.storage.holders.push("7 etcd".to_owned())), Err(Exemption::Running));
    }

    #[test]
    fn a_run_of_stop_protects_a_failed_unit_and_a_host_that_is_off() {
        let run = sample(1, "stop").run;
        for service in [Ok(&unit("failed", "failed")), Err(&timeout())] {
            assert!(classify_member(&voter(), None, service, &disconnected()).is_ok());
            let stopped = classify_member(&voter(), Some(&run), service, &disconnected());
            assert_eq!(stopped, Err(Exemption::StoppedByRun(run.clone())));
        }
    }

    #[test]
    fn a_member_that_a_peer_sees_or_may_see_is_left_alone() {
        let seen = PeerView { connected: vec!["etcd-1".to_owned()], ..disconnected() };
        for service in [Ok(&unit("active", "running")), Err(&timeout())] {
            let classify = |peers: &PeerView| classify_member(&voter(), None, service, peers);
            assert!(classify(&disconnected()).is_ok());
            assert!(matches!(classify(&seen), Err(Exemption::SeenByPeers(_))));
            assert!(classify(&PeerView { is_silent: true, ..seen.clone() }).is_ok());
            assert!(matches!(classify(&PeerView::default()), Err(Exemption::Unknown(_))));
        }
    }

    #[test]
    fn a_host_that_rejects_the_login_or_the_connection_is_not_unreachable() {
        let denied = CallError::new(Fault::Auth, "inspect", "etcd-3", "denied").with_symptom(Symptom::SshDenied);
        assert!(matches!(classify_member(&voter(), None, Err(&denied), &disconnected()), Err(Exemption::Unknown(_))));

        let cause = Cause { symptom: Some(Symptom::ConnectionRefused), ..Cause::new(CauseKind::Connect, "refused") };
        let refusing = MemberState { cause: Some(cause), ..voter() };
        let classified = classify_member(&refusing, None, Err(&timeout()), &disconnected());
        assert!(matches!(classified, Err(Exemption::Unknown(_))));
    }

    #[test]
    fn a_learner_and_a_member_that_responds_are_left_alone() {
        let mut learner = voter();
        learner.member.as_mut().unwrap().learner = true;
        let crashed = unit("failed", "failed");
        assert_eq!(classify_member(&learner, None, Ok(&crashed), &disconnected()), Err(Exemption::Joining));

        let leaderless = MemberState { standing: MemberHealth::Unhealthy, ..voter() };
        let running = unit("active", "running");
        assert_eq!(classify_member(&leaderless, None, Ok(&running), &disconnected()), Err(Exemption::Running));
    }
}
