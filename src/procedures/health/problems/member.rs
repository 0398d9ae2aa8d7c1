//! Why one member is unhealthy, and its remedy.

use super::groups::{Trouble, is_stray};
use super::limits::refused_certificate;
use super::names::{host_or_name, name};
use super::whole::has_no_names;
use super::{GIVE_CREDENTIALS, lag, losses, moved, no_quorum, separate};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::{CauseKind, MemberSeen, Role, Standing, Symptom};
use crate::observe::Evidence;
use crate::observe::problem::{Code, Problem, Severity, warning};
use crate::op::{CallError, Fault};
use crate::procedures::health::verdict::{Circumstances, ClusterVerdict, Quorum, answers_without_leader};
use crate::step::explain::{Explanation, HOST, MEMBER, Reason, SINGLE_HOST, explain};

pub(super) fn behind(evidence: &Evidence, seen: &MemberSeen) -> Option<Problem> {
    let entries = lag(evidence, seen)?;
    Some(warning(
        Code::MemberBehind,
        format!("{} is {entries} raft entries behind the leader", name(seen)),
        look_into_log(seen).fill(HOST, &[host_or_name(seen)]),
    ))
}

pub(super) fn stray(evidence: &Evidence, seen: &MemberSeen) -> Option<Trouble> {
    let is_reported = separate::is_reported(evidence, seen) || losses::is_reported(evidence, seen);
    let cause = seen.cause.as_ref().filter(|_| is_stray(evidence, seen) && !is_reported)?;
    Some(Trouble {
        severity: Severity::Warning,
        code: Code::StrayEndpoint,
        text: cause.message.clone(),
        detail: None,
        hint: Hint::text("name the members' own client URLs (")
            + etcdops("members")
            + ") in `endpoints:` or --endpoints",
    })
}

/// Why the member is unhealthy.
pub(super) fn member(
    evidence: &Evidence,
    seen: &MemberSeen,
    (verdict, quorum): (ClusterVerdict, Quorum),
    around: Circumstances,
) -> Option<Trouble> {
    let cause = seen.cause.as_ref().filter(|_| !is_stray(evidence, seen))?;
    if verdict == ClusterVerdict::Unknown && (cause.kind == CauseKind::Auth || has_no_names(evidence)) {
        return None;
    }
    let service = seen.host.as_ref().and_then(|host| evidence.services.get(host));
    let why = match (service, &seen.host) {
        (Some(Ok(service)), Some(host)) => explain(service, evidence.observed.is_new_on(host)),
        _ => None,
    };
    let starts_in_vain = matches!(service, Some(Ok(service)) if service.start_timed_out());
    // The lost quorum is the cause, which has a problem of its own.
    if verdict == ClusterVerdict::NoQuorum && (why.is_none() || starts_in_vain) && may_wait(evidence, seen) {
        return None;
    }
    let (text, detail) = match (&why, service) {
        (Some(why), _) => (why.text.clone(), Some(cause.message.clone())),
        (None, Some(Err(error))) if around.inventory => {
            (cause.message.clone(), Some(format!("its host: {}", error.message)))
        }
        _ if evidence.observed.quorum_proved && evidence.mute.contains(&seen.endpoint) => {
            let text =
                "etcd runs there and takes no part in the cluster, although that has its quorum: its log says why";
            (text.to_owned(), None)
        }
        _ => (cause.message.clone(), None),
    };
    let severity = if verdict == ClusterVerdict::NoQuorum { Severity::Critical } else { Severity::Warning };
    let code = code(seen, why.as_ref().map(|why| why.reason));
    Some(Trouble { severity, code, text, detail, hint: remedy(evidence, seen, why, (verdict, quorum)) })
}

/// The code of an unhealthy member. `reason`: what its host shows, which is more specific than a failed request.
fn code(seen: &MemberSeen, reason: Option<Reason>) -> Code {
    if let Some(reason) = reason {
        return match reason {
            Reason::Stopped => Code::MemberStopped,
            Reason::Fenced => Code::MemberFenced,
            Reason::CannotStart => Code::MemberCannotStart,
            Reason::CrashLoop => Code::MemberCrashLoop,
            Reason::PeersUnreachable => Code::PeerLinkDown,
            Reason::DatabaseCorrupt => Code::MemberDatabaseCorrupt,
            Reason::DataLost => Code::MemberDataLost,
            Reason::Removed => Code::MemberRemoved,
        };
    }
    match (seen.symptom(), seen.cause.as_ref().map(|cause| cause.kind)) {
        (Some(Symptom::CertificateExpired | Symptom::ClientCertificateExpired), _) => Code::CertificateExpired,
        (Some(Symptom::ClockSkew), _) => Code::CertificateNotYetValid,
        (Some(Symptom::NotEtcd), _) => Code::NotEtcd,
        _ if seen.role == Some(Role::Unstarted) => Code::MemberUnstarted,
        (_, Some(CauseKind::Dns)) => Code::NameNotResolved,
        (_, Some(CauseKind::Tls)) => Code::TlsFailed,
        (_, Some(CauseKind::Auth)) => Code::AuthenticationFailed,
        _ if seen.standing == Standing::Unreachable => Code::MemberUnreachable,
        _ => Code::MemberUnhealthy,
    }
}

/// Whether the member runs without a leader, or may run without answering.
fn may_wait(evidence: &Evidence, seen: &MemberSeen) -> bool {
    moved::runs_without_leader(evidence, seen) || no_quorum::may_run(evidence, seen)
}

fn look_into_log(seen: &MemberSeen) -> Hint {
    match &seen.host {
        Some(_) => etcdops("logs").arg(HOST).into(),
        None => Hint::text("look into etcd's log on its host, which the inventory does not know"),
    }
}

/// What to do, with `{host}`, `{member}` and `{endpoint}`.
fn remedy(
    evidence: &Evidence,
    seen: &MemberSeen,
    why: Option<Explanation>,
    (verdict, quorum): (ClusterVerdict, Quorum),
) -> Hint {
    if let Some(hint) = refused_certificate(seen) {
        return hint;
    }
    if let Some(why) = why {
        // Nothing is replaced without a quorum.
        return match verdict {
            ClusterVerdict::NoQuorum if why.reason.is_lost() && no_quorum::comes_back(evidence, quorum) => {
                Hint::when("once the others have a quorum", why.hint)
            }
            ClusterVerdict::NoQuorum if why.reason.is_lost() => etcdops("recover").into(),
            _ => why.hint,
        };
    }
    let cause = seen.cause.as_ref().map(|cause| cause.kind);
    if seen.role == Some(Role::Unstarted) {
        return match &seen.host {
            // It finds the member in the list, and also lifts the fence of a host that was once removed.
            Some(_) => etcdops("add-member").arg(SINGLE_HOST).into(),
            None => Hint::when("start etcd on its host, or", etcdops("remove-member").arg(MEMBER)),
        };
    }
    if answers_without_leader(evidence, seen) {
        return look_into_log(seen);
    }
    if let Some(hint) = hint_if_running(evidence, seen) {
        return hint;
    }
    let (start, replace) = (etcdops("start").arg(HOST), etcdops("replace-member").arg(MEMBER));
    if verdict != ClusterVerdict::NoQuorum && is_host_off(evidence, seen) {
        return Hint::text("switch {host} on").line(Hint::when("if it is permanently lost", replace));
    }
    let if_host_is_lost = |command| Hint::when("if its host is permanently lost", command);
    match cause {
        Some(CauseKind::Dns) => Hint::text("check the name in {endpoint} and this machine's resolver")
            .line(Hint::when("then", etcdops("config check"))),
        Some(CauseKind::Tls) => {
            Hint::text("check `--cacert`, `--cert` and `--key`; `") + etcdops("config show") + "` shows their source"
        }
        Some(CauseKind::Auth) => Hint::text(GIVE_CREDENTIALS),
        Some(CauseKind::Etcd) if seen.symptom() == Some(Symptom::NotEtcd) => {
            Hint::text("is {endpoint} right? etcd's client port is 2379 by default; ") + where_configured()
        }
        Some(CauseKind::Etcd) if seen.raft_term.is_some() => look_into_log(seen),
        _ if verdict == ClusterVerdict::NoQuorum => match (cause, &seen.host) {
            (Some(CauseKind::Connect), Some(_)) => start.into(),
            _ => etcdops("recover").into(),
        },
        Some(CauseKind::Connect | CauseKind::Timeout | CauseKind::Shell) => match &seen.host {
            Some(_) => Hint::from(start).line(if_host_is_lost(replace)),
            None => Hint::text("start etcd there").line(if_host_is_lost(replace.arg("--host").placeholder("HOST"))),
        },
        _ => look_into_log(seen),
    }
}

fn where_configured() -> Hint {
    Hint::text("`") + etcdops("config show") + "` shows where it is configured"
}

/// Whether nothing answers on the host, ssh included: then no command can start etcd there.
fn is_host_off(evidence: &Evidence, seen: &MemberSeen) -> bool {
    let service = seen.host.as_ref().and_then(|host| evidence.services.get(host));
    let is_silent = |error: &CallError| matches!(error.fault, Fault::Connect | Fault::Timeout);
    // A port that refuses connections belongs to a host that is on.
    matches!(service, Some(Err(error)) if is_silent(error))
        && seen.cause.as_ref().is_some_and(|cause| {
            matches!(cause.kind, CauseKind::Connect | CauseKind::Timeout)
                && cause.symptom != Some(Symptom::ConnectionRefused)
        })
}

/// The hint for a member that does not answer, but whose unit is active or whose peer port answers: it need not be started.
fn hint_if_running(evidence: &Evidence, seen: &MemberSeen) -> Option<Hint> {
    let cause = seen.cause.as_ref()?;
    if !matches!(cause.kind, CauseKind::Connect | CauseKind::Timeout) {
        return None;
    }
    let runs = match evidence.service_of(seen) {
        Some(service) => service.active == "active",
        None => seen.version.is_some(),
    };
    if !runs {
        return None;
    }
    if seen.endpoint.ends_with(":2380") {
        return Some(Hint::text("{endpoint} is the port for peers; clients use 2379: ") + where_configured());
    }
    if moved::accepts_and_is_silent(seen) {
        return Some(
            Hint::when("it runs and hangs", look_into_log(seen)).line(Hint::when("then", etcdops("restart").arg(HOST))),
        );
    }
    let firewall = "it runs, and this machine does not reach {endpoint}: look at firewalls between them and at its listen-client-urls";
    let through_ssh = Hint::text("`api: ssh` in the inventory goes through the host, and ")
        + etcdops("config check")
        + " tries every way";
    Some(Hint::text(firewall).line(through_ssh))
}
