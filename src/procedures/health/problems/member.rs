//! Why one member is unhealthy, and the remedy for that cause. The recovery planner decides which command follows, and
//! puts it in the place of `recover`.

use super::cause::{case, cut_link};
use super::cluster_wide::has_no_names;
use super::groups::{Fault, is_stray};
use super::limits::refused_certificate;
use super::names::{host_or_name, name};
use super::pods::{explain_pod_of, stray_pod, suggest_for_pod};
use super::{is_ssh_down, lag, losses, moved, no_quorum, reach, separate};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::member::Member;
use crate::cluster::observed::{CauseKind, MemberHealth, MemberState, ProcessDown, Role, Symptom};
use crate::findings::Check;
use crate::findings::login::login_hint;
use crate::findings::problem::{Code, Problem, Severity, warning};
use crate::observe::Evidence;
use crate::op::ALLOW_FORWARDING_HINT;

use crate::host::service::ActiveState;
use crate::procedures::health::verdict::{Circumstances, ClusterVerdict, answers_without_leader};
use crate::step::explain::{Explanation, HOST, Investigation, MEMBER, Reason, explain};

pub(super) fn behind(evidence: &Evidence, state: &MemberState) -> Option<Problem> {
    let entries = lag(evidence, state)?;
    Some(warning(
        Code::MemberBehind,
        format!("{} is {entries} raft entries behind the leader.", name(state)),
        check_log_hint(state).fill(HOST, &[host_or_name(state)]),
    ))
}

pub(super) fn stray(evidence: &Evidence, cluster: &ClusterConfig, state: &MemberState) -> Option<Fault> {
    if cluster.statefulset.is_some() {
        return stray_pod(evidence, cluster, state).filter(|_| !separate::is_reported(evidence, state));
    }

    let is_reported = separate::is_reported(evidence, state) || losses::is_reported(evidence, state);
    let cause = state.cause.as_ref().filter(|_| is_stray(evidence, state) && !is_reported)?;
    Some(Fault {
        severity: Severity::Warning,
        code: Code::StrayEndpoint,
        reason: None,
        state: "not the client URL of a member",
        text: cause.message.clone(),
        detail: None,
        hint: Hint::when("Remove it from `endpoints:` or --endpoints. To list the client URLs", etcdops("members")),
    })
}

/// Why the member is unhealthy.
pub(super) fn member(
    evidence: &Evidence,
    cluster: &ClusterConfig,
    member_state: &MemberState,
    verdict: ClusterVerdict,
    around: Circumstances,
) -> Option<Fault> {
    let cause = member_state.cause.as_ref().filter(|_| !is_stray(evidence, member_state))?;
    if verdict == ClusterVerdict::Unknown && (cause.kind == CauseKind::Auth || has_no_names(evidence)) {
        return None;
    }

    let service = member_state.host.as_ref().and_then(|host| evidence.services.get(host));
    // etcd reads its certificate and key for every connection, so a handshake fails as soon as it cannot.
    if let Some(Ok(service)) = service
        && cause.kind == CauseKind::Tls
        && let Some(file) = service.find_unusable_file(Check::Certificates)
    {
        return Some(Fault {
            severity: if verdict == ClusterVerdict::NoQuorum { Severity::Critical } else { Severity::Warning },
            code: Code::TlsFailed,
            reason: None,
            state: state(Code::TlsFailed, member_state),
            text: format!("etcd cannot accept TLS connections: {file}"),
            detail: None,
            hint: Hint::repair(format!("On {HOST}: {}", file.remedy)),
        });
    }

    let inquiry = case(evidence, cluster, member_state);
    let explanation = inquiry.as_ref().and_then(|case| {
        // A certificate or a name that fails from here is a more direct cause than its effects on other members.
        let on_host = || explain(case.subject.service?, evidence.observed.is_new_on(case.subject.host));
        if shows_no_cause(member_state) {
            case.cause().or_else(|| cut_link(evidence, case))
        } else {
            case.cause().filter(|reason| reason.reason == Reason::EndpointWrong).or_else(on_host)
        }
    });
    let explanation = explanation.or_else(|| explain_pod_of(evidence, cluster, member_state));
    // A member that has never started has no data to lose.
    let explanation =
        explanation.filter(|reason| reason.reason != Reason::DataLost || member_state.role != Some(Role::Unstarted));

    let starts_in_vain = matches!(service, Some(Ok(service)) if service.start_timed_out());
    let is_effect = explanation.as_ref().is_none_or(|reason| starts_in_vain && reason.reason == Reason::CrashLoop);
    // The lost quorum is the cause, which has a problem of its own.
    if verdict == ClusterVerdict::NoQuorum && is_effect && may_wait(evidence, member_state) {
        return None;
    }

    let (text, detail) = match (&explanation, service) {
        (Some(explanation), _)
            if explanation.evidence.is_some() || cause.symptom == Some(Symptom::ConnectionRefused) =>
        {
            (explanation.text.clone(), explanation.evidence.clone())
        }
        (Some(explanation), _) => (explanation.text.clone(), Some(format!("Client port: {}", cause.message))),
        (None, Some(Err(error))) if around.inventory => {
            (cause.message.clone(), Some(format!("Checking the host also failed ({})", error.message)))
        }
        (None, Some(Ok(service))) if shows_no_cause(member_state) && member_state.role != Some(Role::Unstarted) => {
            let may_vote = is_mute_in_quorum(evidence, member_state) && !is_starting(evidence, member_state);
            let vote = if may_vote { " It may still vote." } else { "" };
            let lacks_files = service.process.open_files.is_some_and(crate::cluster::metrics::OpenFiles::is_near_limit);
            let reason = if lacks_files { "It has run out of file descriptors" } else { "The cause is unknown" };
            let text = format!("{}.{vote} {reason}", cause.message.trim_end_matches('.'));
            (text, inquiry.as_ref().and_then(Investigation::evidence))
        }
        (None, _) => (cause.message.clone(), None),
    };
    let detail = describe_wrong_peer_url(evidence, cluster, member_state).or(detail);

    let severity = if verdict == ClusterVerdict::NoQuorum { Severity::Critical } else { Severity::Warning };
    let reason = explanation.as_ref().map(|reason| reason.reason);
    let code = code(member_state, reason);
    let hint = suggest_for_pod(cluster, member_state, explanation.as_ref())
        .unwrap_or_else(|| remedy(evidence, cluster, member_state, explanation, verdict));
    let hint = if verdict == ClusterVerdict::NoQuorum { no_quorum::without_quorum(&hint) } else { hint };
    let fault = Fault { severity, code, reason, state: state(code, member_state), text, detail, hint };
    Some(reach::add_peer_report(cluster, member_state, fault))
}

/// A member that was added with a client URL can never start.
fn describe_wrong_peer_url(evidence: &Evidence, cluster: &ClusterConfig, state: &MemberState) -> Option<String> {
    let member = state.member.as_ref().filter(|member| !member.has_started())?;
    let listed: Vec<&Member> = evidence.observed.members.iter().filter_map(|row| row.member.as_ref()).collect();
    let started = || listed.iter().filter(|member| member.has_started());

    let port = |url: &String| Some(parse_url(url)?.port);
    let client_urls = started().flat_map(|member| &member.client_urls).chain(&cluster.endpoints);
    let client_ports: Vec<_> = client_urls.filter_map(port).collect();
    let peer_ports: Vec<_> = started().flat_map(|member| &member.peer_urls).filter_map(port).collect();

    let has_client_port =
        |url: &&String| port(url).is_some_and(|own| client_ports.contains(&own) && !peer_ports.contains(&own));
    let url = member.peer_urls.iter().find(has_client_port)?;
    Some(format!("Its peer URL {url} is wrong, because that is the client port"))
}

/// The state of a member with this problem, in a word or two.
fn state(code: Code, state: &MemberState) -> &'static str {
    match code {
        Code::MemberStopped
        | Code::MemberFenced
        | Code::MemberCannotStart
        | Code::MemberCrashLoop
        | Code::MemberDatabaseCorrupt
        | Code::MemberDataLost
        | Code::MemberNotInstalled
        | Code::MemberRemoved => "down",
        Code::AuthenticationFailed => "denying access",
        _ if state.process_down == Some(ProcessDown::Starting) => "starting",
        Code::MemberUnstarted => "not running",
        _ if state.standing == MemberHealth::Unreachable => "unreachable",
        _ => "unhealthy",
    }
}

/// The code of an unhealthy member. `reason`: what its host shows, which is more specific than a failed request.
fn code(state: &MemberState, reason: Option<Reason>) -> Code {
    match reason {
        Some(Reason::Stopped) => return Code::MemberStopped,
        Some(Reason::Fenced) => return Code::MemberFenced,
        Some(Reason::CannotStart) => return Code::MemberCannotStart,
        Some(Reason::CrashLoop) => return Code::MemberCrashLoop,
        Some(Reason::PeersUnreachable) => return Code::PeerLinkDown,
        Some(Reason::DatabaseCorrupt) => return Code::MemberDatabaseCorrupt,
        Some(Reason::DataLost) => return Code::MemberDataLost,
        Some(Reason::Removed) => return Code::MemberRemoved,
        Some(Reason::NotInstalled) => return Code::MemberNotInstalled,
        // The code of a running member does not depend on whether its logs could be searched.
        Some(
            Reason::Impaired
            | Reason::LinkFails
            | Reason::PeerUrlWrong
            | Reason::EndpointWrong
            | Reason::AheadOfCluster,
        )
        | None => {}
    }

    match (state.symptom(), state.cause.as_ref().map(|cause| cause.kind)) {
        (Some(Symptom::CertificateExpired | Symptom::ClientCertificateExpired), _) => Code::CertificateExpired,
        (Some(Symptom::ClockSkew), _) => Code::CertificateNotYetValid,
        (Some(Symptom::SshDenied), _) => Code::AuthenticationFailed,
        (Some(Symptom::NotEtcd), _) => Code::NotEtcd,
        _ if state.role == Some(Role::Unstarted) => Code::MemberUnstarted,
        (_, Some(CauseKind::Dns)) => Code::NameNotResolved,
        (_, Some(CauseKind::Tls)) => Code::TlsFailed,
        (_, Some(CauseKind::Auth)) => Code::AuthenticationFailed,
        _ if state.standing == MemberHealth::Unreachable => Code::MemberUnreachable,
        _ => Code::MemberUnhealthy,
    }
}

/// Whether the member runs without a leader, or may run without responding.
fn may_wait(evidence: &Evidence, state: &MemberState) -> bool {
    moved::runs_without_leader(evidence, state) || no_quorum::may_run(evidence, state)
}

fn check_log_hint(state: &MemberState) -> Hint {
    match &state.host {
        Some(_) => etcdops("logs").arg(HOST).into(),
        None => Hint::text("Check the etcd log on the member's host, which is not in the inventory."),
    }
}

/// Every command that could repair the member would need that login too.
fn has_failed_login(evidence: &Evidence, state: &MemberState) -> bool {
    let Some(Err(error)) = state.host.as_ref().and_then(|host| evidence.services.get(host)) else { return false };
    error.is_final_login_failure() || error.symptom == Some(Symptom::ProxyFailed)
}

fn fix_login_hint() -> Hint {
    Hint::text("Fix the login").and_run(etcdops("health"))
}

fn suggest_longer_timeout(cluster: &ClusterConfig) -> Hint {
    let seconds = cluster.call_timeout.0.as_secs().saturating_mul(2).max(60);
    Hint::when("If the host is only slow", etcdops("health").arg("--timeout").arg(format!("{seconds}s")))
}

/// What to do, with `{host}`, `{member}` and `{endpoint}`.
fn remedy(
    evidence: &Evidence,
    cluster: &ClusterConfig,
    state: &MemberState,
    reason: Option<Explanation>,
    verdict: ClusterVerdict,
) -> Hint {
    if let Some(hint) = refused_certificate(state, evidence.service_of(state)) {
        return hint;
    }
    if let Some(reason) = reason {
        return match verdict {
            ClusterVerdict::NoQuorum if reason.reason.is_lost() => etcdops("recover").into(),
            _ => reason.hint,
        };
    }
    match state.symptom() {
        Some(Symptom::ForwardingDisabled) => return Hint::repair(format!("To reach etcd, {ALLOW_FORWARDING_HINT}.")),
        Some(symptom) if symptom.is_failed_login() => return fix_login_hint(),
        Some(Symptom::SshRestricted) => return Hint::when("Test the connection", etcdops("config check")),
        _ => {}
    }

    let cause = state.cause.as_ref().map(|cause| cause.kind);
    if state.role == Some(Role::Unstarted) {
        return etcdops("recover").into();
    }
    if is_mute_in_quorum(evidence, state) && !is_starting(evidence, state) {
        return restart_if_it_hangs(state);
    }
    if answers_without_leader(evidence, state) || is_starting(evidence, state) {
        return check_log_hint(state);
    }
    if let Some(hint) = hint_if_running(evidence, state) {
        return hint;
    }

    let if_host_is_lost = |command| Hint::when("If the host is gone for good", command);
    if is_ssh_down(evidence, state) && matches!(cause, Some(CauseKind::Connect | CauseKind::Timeout)) {
        let if_slow = suggest_longer_timeout(cluster);
        // A port that refuses connections belongs to a host that is on.
        if state.symptom() == Some(Symptom::ConnectionRefused) {
            return Hint::repair("Restore SSH access to {host}, or start etcd from the console.").line(if_slow);
        }
        if state.has_connected_peers() {
            return Hint::text("Check the network and firewalls between this machine and {host}.").line(if_slow);
        }
        return Hint::text("Check the power and network of {host}.").line(if_host_is_lost(etcdops("recover")));
    }

    match cause {
        Some(CauseKind::Dns) if state.host.is_none() && state.connected_peers.as_ref().is_some_and(Vec::is_empty) => {
            check_log_hint(state)
        }
        Some(CauseKind::Dns) => {
            Hint::text("Check the host name in {endpoint} and DNS on this machine").and_run(etcdops("config check"))
        }
        Some(CauseKind::Tls) => {
            Hint::when("Check --cacert, --cert and --key. To see where they are set", etcdops("config show"))
        }
        Some(CauseKind::Auth) => login_hint(),
        Some(CauseKind::Etcd) if state.symptom() == Some(Symptom::NotEtcd) => {
            Hint::text("Check the endpoint {endpoint}. The default client port is 2379.").line(where_configured())
        }
        Some(CauseKind::Etcd) if state.raft_term.is_some() => check_log_hint(state),
        _ if verdict == ClusterVerdict::NoQuorum => etcdops("recover").into(),
        _ if has_failed_login(evidence, state) => fix_login_hint(),
        Some(CauseKind::Connect | CauseKind::Timeout | CauseKind::Shell) => match &state.host {
            Some(_) => etcdops("recover").into(),
            // The planner cannot read or control a member without a host.
            None => Hint::repair("Start etcd on the member's host.")
                .line(if_host_is_lost(etcdops("replace-member").args([MEMBER, "--host"]).placeholder("HOST"))),
        },
        _ => check_log_hint(state),
    }
}

fn restart_if_it_hangs(state: &MemberState) -> Hint {
    let restart = Hint::when("If etcd still does not respond", etcdops("restart").arg(HOST));
    super::add_fallback(Hint::when("Check the log", check_log_hint(state)), restart)
}

/// Whether the member responds only on its peer port, although the cluster has quorum.
fn is_mute_in_quorum(evidence: &Evidence, state: &MemberState) -> bool {
    evidence.observed.quorum_verified && evidence.stalled_endpoints.contains(&state.endpoint)
}

/// Whether the unit waits for etcd to report that it is ready.
fn is_starting(evidence: &Evidence, state: &MemberState) -> bool {
    shows_no_cause(state)
        && evidence.service_of(state).is_some_and(|service| service.unit.active == ActiveState::Activating)
}

/// Whether the failed query tells only that the member does not work, and not why.
fn shows_no_cause(state: &MemberState) -> bool {
    let kind = state.cause.as_ref().map(|cause| cause.kind);
    matches!(kind, Some(CauseKind::Connect | CauseKind::Timeout | CauseKind::Etcd))
        && state.symptom() != Some(Symptom::NotEtcd)
}

fn where_configured() -> Hint {
    Hint::when("To see where the endpoint is set", etcdops("config show"))
}

/// The hint for a member that does not respond, but whose unit is active or whose peer port responds: it need not be
/// started.
fn hint_if_running(evidence: &Evidence, state: &MemberState) -> Option<Hint> {
    let cause = state.cause.as_ref()?;
    if !matches!(cause.kind, CauseKind::Connect | CauseKind::Timeout) {
        return None;
    }

    let runs = match evidence.service_of(state) {
        Some(service) => service.unit.active == ActiveState::Active,
        None => {
            state.version.is_some()
                || state.is_out_of_reach
                || state.has_connected_peers() && !is_ssh_down(evidence, state)
        }
    };
    if !runs {
        return None;
    }

    if state.endpoint.ends_with(":2380") {
        return Some(Hint::text("{endpoint} is the peer port. Clients use port 2379.").line(where_configured()));
    }
    if moved::accepts_and_is_silent(state) {
        return Some(restart_if_it_hangs(state));
    }
    let firewall = "etcd is running, but {endpoint} is unreachable from here. Check firewalls and listen-client-urls.";
    let through_ssh = Hint::repair("To connect through SSH instead, set `api: ssh` in the inventory")
        .and_run(etcdops("config check"));
    Some(Hint::text(firewall).line(through_ssh))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::duration::Span;

    #[test]
    fn the_suggested_timeout_is_longer_than_the_current_one() {
        for (seconds, suggested) in [(5, "--timeout 60s"), (90, "--timeout 180s")] {
            let cluster = ClusterConfig { call_timeout: Span::seconds(seconds), ..ClusterConfig::default() };
            let hint = suggest_longer_timeout(&cluster).to_string();
            assert!(hint.ends_with(suggested), "{hint}");
        }
    }
}
