//! Reads kubelet's log messages about static pods.

use super::ServiceState;
use crate::cluster::host::ServiceKind;

const MAX_REASON_CHARS: usize = 300;

/// The reason in a line of kubelet's log, such as `CrashLoopBackOff: back-off 5m0s restarting failed container=etcd`.
pub fn parse_pod_error(line: &str) -> Option<String> {
    let (_, message) = line.split_once("] ")?;
    let (summary, error) = message.split_once(" err=").unwrap_or((message, ""));
    let plain = |text: &str| text.split(" pod=").next().unwrap_or_default().replace(['\\', '"'], "").trim().to_owned();
    let summary = plain(summary);
    let error = plain(error);
    let reason = match error.strip_prefix("failed to StartContainer for ").and_then(|rest| rest.split_once(" with ")) {
        Some((_, cause)) => cause.to_owned(),
        None if error.is_empty() => summary,
        None => format!("{summary}: {error}"),
    };
    (!reason.is_empty()).then(|| reason.chars().take(MAX_REASON_CHARS).collect())
}

/// The state of a pod that has a manifest but no process.
pub fn describe_pending_pod(what: &str, reason: Option<&str>) -> String {
    let reason = reason.map_or_default(|reason| format!(" ({reason})"));
    format!("kubelet has not started {what} yet{reason}")
}

impl ServiceState {
    /// The state in words, if etcd is a static pod.
    pub fn describe_pod_state(&self) -> Option<String> {
        (self.kind == ServiceKind::StaticPod).then(|| match (self.is_active(), self.process.main_pid.is_some()) {
            (true, false) => describe_pending_pod("etcd", self.kubernetes.kubelet_reason.as_deref()),
            (true, true) => "etcd is running".to_owned(),
            (false, true) => "kubelet is stopping etcd".to_owned(),
            (false, false) => "etcd is stopped".to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{ActiveState, KubernetesState, UnitState};

    const BACK_OFF: &str = r#"E1226 16:55:01.100000     412 pod_workers.go:1324] "Error syncing pod, skipping" err="failed to \"StartContainer\" for \"etcd\" with CrashLoopBackOff: \"back-off 5m0s restarting failed container=etcd pod=etcd-a_kube-system(f0b7)\"" pod="kube-system/etcd-a" podUID="f0b7""#;
    const MIRROR: &str = r#"E1226 16:33:29.100000     412 mirror_client.go:139] "Failed deleting a mirror pod" err="Timeout: request did not complete" pod="kube-system/etcd-a""#;

    #[test]
    fn the_reason_is_quoted_without_the_fields_of_the_log() {
        assert_eq!(
            parse_pod_error(BACK_OFF).unwrap(),
            "CrashLoopBackOff: back-off 5m0s restarting failed container=etcd"
        );
        assert_eq!(parse_pod_error(MIRROR).unwrap(), "Failed deleting a mirror pod: Timeout: request did not complete");
        assert_eq!(parse_pod_error(""), None);
    }

    #[test]
    fn a_wait_for_a_pod_quotes_kubelet() {
        let unit = ServiceState {
            unit: UnitState { active: ActiveState::Activating, ..UnitState::default() },
            kubernetes: KubernetesState { kubelet_reason: parse_pod_error(BACK_OFF), ..KubernetesState::default() },
            ..ServiceState::default()
        };
        assert_eq!(unit.describe_pod_state(), None);
        let state = ServiceState { kind: ServiceKind::StaticPod, ..unit }.describe_pod_state().unwrap();
        assert!(state.starts_with("kubelet has not started etcd yet (CrashLoopBackOff"), "{state}");
    }
}
