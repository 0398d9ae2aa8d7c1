//! Why one member is unhealthy, and its remedy.

use super::groups::Trouble;
use super::limits::refused_certificate;
use super::names::{host_or_name, name};
use super::whole::has_no_names;
use super::{RECOVER, lag, losses, moved, no_quorum, separate, warning};
use crate::action::explain::{Explanation, explain};
use crate::cluster::observed::{CauseKind, MemberSeen, Role};
use crate::look::Evidence;
use crate::look::verdict::{Circumstances, ClusterVerdict, Problem, Quorum, Severity, answers_without_leader};
use crate::op::{CallError, Fault};

pub(super) fn behind(evidence: &Evidence, seen: &MemberSeen) -> Option<Problem> {
    let entries = lag(evidence, seen)?;
    Some(warning(
        format!("{} is {entries} raft entries behind the leader", name(seen)),
        look_into_log(seen).replace("{host}", &host_or_name(seen)),
    ))
}

/// Whether the endpoint belongs to no member.
pub(super) fn is_stray(evidence: &Evidence, seen: &MemberSeen) -> bool {
    seen.member.is_none() && evidence.observed.member_list_known
}

pub(super) fn stray(evidence: &Evidence, seen: &MemberSeen) -> Option<Trouble> {
    let is_reported = separate::is_reported(evidence, seen) || losses::is_reported(evidence, seen);
    let cause = seen.cause.as_ref().filter(|_| is_stray(evidence, seen) && !is_reported)?;
    Some(Trouble {
        severity: Severity::Warning,
        text: cause.message.clone(),
        detail: None,
        hint: "name the members' own client URLs (etcdops members) in `endpoints:` or --endpoints".to_owned(),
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
    Some(Trouble { severity, text, detail, hint: remedy(evidence, seen, why, (verdict, quorum)) })
}

/// Whether the member runs without a leader, or may run without answering.
fn may_wait(evidence: &Evidence, seen: &MemberSeen) -> bool {
    moved::runs_without_leader(evidence, seen) || no_quorum::may_run(evidence, seen)
}

fn look_into_log(seen: &MemberSeen) -> String {
    let hint = match &seen.host {
        Some(_) => "etcdops logs {host}",
        None => "look into etcd's log on its host, which the inventory does not know",
    };
    hint.to_owned()
}

/// What to do, with `{host}`, `{member}` and `{endpoint}`.
fn remedy(
    evidence: &Evidence,
    seen: &MemberSeen,
    why: Option<Explanation>,
    (verdict, quorum): (ClusterVerdict, Quorum),
) -> String {
    if let Some(hint) = refused_certificate(seen) {
        return hint;
    }
    if let Some(why) = why {
        // Nothing is replaced without a quorum.
        return match verdict {
            ClusterVerdict::NoQuorum if why.lost && no_quorum::comes_back(evidence, quorum) => {
                format!("once the others have a quorum: {}", why.hint)
            }
            ClusterVerdict::NoQuorum if why.lost => RECOVER.to_owned(),
            _ => why.hint,
        };
    }
    let cause = seen.cause.as_ref().map(|cause| cause.kind);
    if seen.role == Some(Role::Unstarted) {
        return match &seen.host {
            // It finds the member in the list, and also lifts the fence of a host that was once removed.
            Some(_) => "etcdops add-member {host}".to_owned(),
            None => "start etcd on its host, or: etcdops remove-member {member}".to_owned(),
        };
    }
    if answers_without_leader(evidence, seen) {
        return look_into_log(seen);
    }
    if let Some(hint) = hint_if_running(evidence, seen) {
        return hint;
    }
    if verdict != ClusterVerdict::NoQuorum && is_host_off(evidence, seen) {
        return "switch {host} on\nif it is permanently lost: etcdops replace-member {member}".to_owned();
    }
    let hint = match cause {
        Some(CauseKind::Dns) => "check the name in {endpoint} and this machine's resolver\nthen: etcdops config check",
        Some(CauseKind::Tls) => "check `--cacert`, `--cert` and `--key`; `etcdops config show` shows their source",
        Some(CauseKind::Auth) => "give `--user` and `--password-file`, or `--cert` and `--key` of a user of etcd",
        Some(CauseKind::Etcd) if is_no_etcd(seen) => {
            "is {endpoint} right? etcd's client port is 2379 by default; `etcdops config show` shows where it is configured"
        }
        Some(CauseKind::Etcd) if seen.raft_term.is_some() => return look_into_log(seen),
        _ if verdict == ClusterVerdict::NoQuorum => match (cause, &seen.host) {
            (Some(CauseKind::Connect), Some(_)) => "etcdops start {host}",
            _ => RECOVER,
        },
        Some(CauseKind::Connect | CauseKind::Timeout | CauseKind::Shell) => match &seen.host {
            Some(_) => "etcdops start {host}\nif its host is permanently lost: etcdops replace-member {member}",
            None => "start etcd there\nif its host is permanently lost: etcdops replace-member {member} --host HOST",
        },
        _ => return look_into_log(seen),
    };
    hint.to_owned()
}

/// Whether nothing answers on the host, ssh included: then no command can start etcd there.
fn is_host_off(evidence: &Evidence, seen: &MemberSeen) -> bool {
    let service = seen.host.as_ref().and_then(|host| evidence.services.get(host));
    let is_silent = |error: &CallError| matches!(error.fault, Fault::Connect | Fault::Timeout);
    // A port that refuses connections belongs to a host that is on.
    matches!(service, Some(Err(error)) if is_silent(error))
        && seen.cause.as_ref().is_some_and(|cause| {
            matches!(cause.kind, CauseKind::Connect | CauseKind::Timeout) && !cause.message.contains("refused")
        })
}

/// Whether another program answers on that port.
fn is_no_etcd(seen: &MemberSeen) -> bool {
    let cause = seen.cause.as_ref();
    cause.is_some_and(|cause| cause.message.contains("no etcd") || cause.message.contains("not etcd"))
}

/// The hint for a member that does not answer, but whose unit is active or whose peer port answers: it need not be started.
fn hint_if_running(evidence: &Evidence, seen: &MemberSeen) -> Option<String> {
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
        return Some(
            "{endpoint} is the port for peers; clients use 2379: `etcdops config show` shows where it is configured"
                .to_owned(),
        );
    }
    if moved::accepts_and_is_silent(seen) {
        return Some(format!("it runs and hangs: {}\nthen: etcdops restart {{host}}", look_into_log(seen)));
    }
    let hint = "it runs, and this machine does not reach {endpoint}: look at firewalls between them and at its listen-client-urls\n`api: ssh` in \
        the inventory goes through the host, and etcdops config check tries every way";
    Some(hint.to_owned())
}
