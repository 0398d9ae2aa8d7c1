//! The cause and the remedy for an unhealthy member of a StatefulSet.

use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{CauseKind, MemberHealth, MemberState, Symptom};
use crate::observe::Evidence;
use crate::op::host::PodState;
use crate::step::explain::pod::{explain_pod, suggest_describing_pod};
use crate::step::explain::{Explanation, HOST, MEMBER};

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
