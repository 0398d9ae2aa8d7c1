//! Problems of the cluster as a whole: it has no quorum, or its state is unknown.

use super::chains::prevents_connection;
use super::groups::UnhealthyGroup;
use super::limits::has_expired;
use super::names::host_or_name;
use super::no_quorum::no_quorum;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{CauseKind, MemberState, Symptom};
use crate::findings::login::login_hint;
use crate::findings::problem::{Code, Problem, critical, warning};
use crate::observe::Evidence;
use crate::op::ALLOW_FORWARDING_HINT;
use crate::procedures::health::verdict::{ClusterVerdict, Quorum, count_stopped_voters};
use crate::step::explain::Reason;

/// The problem of the cluster as a whole. If all unhealthy members share one reason, it is moved from `unhealthy` into
/// this problem.
pub(super) fn find_cluster_problem(
    evidence: &Evidence,
    cluster: &ClusterConfig,
    verdict: ClusterVerdict,
    quorum: Quorum,
    unhealthy: &mut Vec<UnhealthyGroup>,
) -> Option<Problem> {
    let members = &evidence.observed.members;
    match verdict {
        ClusterVerdict::NoQuorum => Some(no_quorum(evidence, cluster, quorum, unhealthy)),
        // The chains have a problem of their own.
        ClusterVerdict::Unknown if !members.is_empty() && members.iter().all(prevents_connection) => None,
        ClusterVerdict::Unknown => Some(unknown(evidence, cluster, unhealthy)),
        ClusterVerdict::Degraded if !evidence.observed.quorum_verified && !evidence.read_denied => Some(critical(
            Code::QuorumReadFailed,
            "The cluster has a leader, but linearizable reads from here fail. The cause is unknown.",
            (Hint::text("Run `") + etcdops("health") + "` on another machine to compare.")
                .line(Hint::when("Check the logs for slow disks and failed peer connections", etcdops("logs"))),
        )),
        ClusterVerdict::Healthy | ClusterVerdict::Degraded if !evidence.observed.quorum_verified => Some(warning(
            Code::QuorumUnverified,
            "Quorum is not verified, because these credentials lack read permission.",
            login_hint(),
        )),
        _ => None,
    }
}

fn unknown(evidence: &Evidence, cluster: &ClusterConfig, unhealthy: &mut Vec<UnhealthyGroup>) -> Problem {
    if evidence.observed.members.is_empty() && cluster.endpoints.is_empty() {
        return critical(
            Code::NoEndpoints,
            format!("Cluster {} has no endpoints.", cluster.name),
            "Pass --endpoints, or set `endpoints:` in the inventory.",
        );
    }
    if failed_by(evidence, CauseKind::Auth) {
        return critical(
            Code::AuthenticationFailed,
            "etcd requires authentication to report members, leader and quorum.",
            login_hint(),
        );
    }
    if has_no_names(evidence) {
        let members = evidence.observed.members.iter();
        let urls: Vec<&str> = members.map(|state| state.endpoint.as_str()).collect();
        return critical(
            Code::NameNotResolved,
            format!("Cannot resolve the host name of any endpoint: {}.", urls.join(", ")),
            Hint::text("Check the names and /etc/resolv.conf").and_run(etcdops("config check")),
        );
    }
    if evidence.observed.members.iter().all(has_expired) {
        unhealthy.clear();
        let hosts: Vec<String> = evidence.observed.members.iter().map(host_or_name).collect();
        return critical(
            Code::CertificateExpired,
            "The certificates of all members have expired.",
            etcdops("certs renew").args(hosts),
        );
    }

    let stopped = count_stopped_voters(evidence);
    let mut text = "Cannot get a status from any endpoint.".to_owned();
    if stopped > 0 {
        text.push_str(&format!(" etcd is stopped on {stopped} of the hosts."));
    }
    let add_checks = |hint: Hint| {
        let hint = hint.line("The cluster may only be unreachable from here. Check from another machine.");
        super::add_fallback(hint, Hint::when("To test every connection", etcdops("config check")))
    };
    let mut hint = add_checks(Hint::default());
    if let [only] = unhealthy.as_slice() {
        text.push_str(&format!(" {}", only.text()));
        // Further lines are for clusters that still have a quorum.
        let first = only.hint().lines().next().unwrap_or_default();
        // Silence alone is no reason for a recovery.
        let is_premature = stopped == 0 && first.first_step() == Some(&etcdops("recover"));
        if only.reason() == Some(Reason::EndpointWrong) {
            hint = first;
        } else if !is_premature {
            hint = add_checks(first);
        }
        unhealthy.clear();
    }
    if refuses_all_tunnels(evidence) {
        hint = Hint::repair(format!("To reach etcd, {ALLOW_FORWARDING_HINT}."));
    }
    critical(Code::ClusterUnreachable, text, hint)
}

fn refuses_all_tunnels(evidence: &Evidence) -> bool {
    let members = &evidence.observed.members;
    !members.is_empty() && members.iter().all(|state| state.symptom() == Some(Symptom::ForwardingDisabled))
}

/// Whether this is why no member responds.
fn failed_by(evidence: &Evidence, kind: CauseKind) -> bool {
    let has_kind = |state: &MemberState| state.cause.as_ref().is_some_and(|cause| cause.kind == kind);
    evidence.observed.members.iter().all(has_kind)
}

/// Whether no name of an endpoint could be resolved.
pub(super) fn has_no_names(evidence: &Evidence) -> bool {
    !evidence.observed.members.is_empty() && failed_by(evidence, CauseKind::Dns)
}
