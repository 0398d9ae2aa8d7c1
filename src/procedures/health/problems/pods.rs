//! The cause and the remedy for an unhealthy member of a StatefulSet.

use super::groups::{Fault, is_stray};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::format_count;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{CauseKind, MemberHealth, MemberState, Role, Symptom};
use crate::findings::problem::{Code, Severity};
use crate::observe::Evidence;
use crate::op::host::PodState;
use crate::step::explain::pod::{explain_pod, suggest_describing_pod, suggest_replacing_pod};
use crate::step::explain::{Explanation, HOST, MEMBER, Reason, SINGLE_HOST};

/// Whether a pod has no member. The number of replicas is the expected size of the cluster.
pub(in crate::procedures::health) fn has_pod_without_member(evidence: &Evidence, cluster: &ClusterConfig) -> bool {
    let members = &evidence.observed.members;
    let has_member =
        |pod: &str| members.iter().any(|state| state.member.is_some() && state.host.as_deref() == Some(pod));
    cluster.statefulset.is_some()
        && evidence.observed.member_list_known
        && !cluster.hosts.iter().all(|pod| has_member(&pod.name))
}

/// The fault of a pod that has no member.
pub(super) fn stray_pod(evidence: &Evidence, cluster: &ClusterConfig, state: &MemberState) -> Option<Fault> {
    if !is_stray(evidence, state) {
        return None;
    }
    let explanation = explain_pod_of(evidence, cluster, state);
    let reason = explanation.as_ref().map(|found| found.reason);
    let replicas = format_count(cluster.hosts.len() as u64, "replica", "replicas");

    let (cause, detail) = match explanation {
        Some(found) => (found.text, found.evidence),
        None => ("it was removed, or never added".to_owned(), state.cause.as_ref().map(|cause| cause.message.clone())),
    };
    Some(Fault {
        severity: Severity::Warning,
        code: if reason == Some(Reason::Removed) { Code::MemberRemoved } else { Code::StrayEndpoint },
        reason,
        state: match evidence.pod_of(state) {
            Some(PodState::Exited(_)) => "crashing and not in the cluster",
            _ => "not in the cluster",
        },
        text: format!("{}. The StatefulSet has {replicas}", cause.trim_end_matches('.')),
        detail,
        hint: suggest_replacing_pod().line("If the cluster should be smaller, scale the StatefulSet down."),
    })
}

pub(super) fn explain_pod_of(evidence: &Evidence, cluster: &ClusterConfig, state: &MemberState) -> Option<Explanation> {
    let pod = evidence.pod_of(state)?;
    // An earlier exit does not explain a member that has started since.
    let is_relevant =
        pod.is_stopped() || *pod == PodState::Terminating || state.symptom() == Some(Symptom::ConnectionRefused);
    explain_pod(pod, cluster.statefulset.as_ref().filter(|_| is_relevant)?)
}

/// Returns `None` if the advice for a host applies to a pod too.
pub(super) fn suggest_for_pod(
    cluster: &ClusterConfig,
    state: &MemberState,
    cause: Option<&Explanation>,
) -> Option<Hint> {
    let set = cluster.statefulset.as_ref()?;
    if let Some(cause) = cause {
        return Some(cause.hint.clone());
    }
    if state.role == Some(Role::Unstarted) {
        return Some(match &state.host {
            Some(_) => etcdops("add-member").arg(SINGLE_HOST).into(),
            None => Hint::when("If no pod is meant to run this member", etcdops("remove-member").arg(MEMBER)),
        });
    }
    if state.standing != MemberHealth::Unreachable || state.cause.as_ref()?.kind == CauseKind::Tls {
        return None;
    }
    Some(match (&state.host, state.symptom()) {
        (None, _) => Hint::when("If the StatefulSet was scaled down", etcdops("remove-member").arg(MEMBER)),
        (Some(_), Some(Symptom::ConnectionRefused)) => Hint::when("Read the log", etcdops("logs").arg(HOST))
            .line("kubectl connects to localhost in the pod, so etcd must listen on 0.0.0.0 or 127.0.0.1."),
        (Some(_), _) => suggest_describing_pod(set),
    })
}
