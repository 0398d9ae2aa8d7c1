//! Proposes `backups.files` for a cluster whose hosts have keys that no snapshot contains.

use super::draft::ClusterDraft;
use super::hosts::FoundHost;
use crate::cluster::host::ServiceKind;

/// The comment for the draft, if the cluster would gain from host files.
pub(crate) fn propose_host_files(draft: &ClusterDraft, found: &[FoundHost]) -> Option<String> {
    let services = found.iter().filter_map(|host| host.service.as_deref());
    let kinds: Vec<ServiceKind> = services.filter(|service| service.unit.exists).map(|service| service.kind).collect();
    if kinds.is_empty() || !draft.defaults.get("backups")["files"].is_null() {
        return None;
    }

    let keys = if kinds.iter().any(|kind| matches!(kind, ServiceKind::StaticPod | ServiceKind::K3s)) {
        "the keys of Kubernetes"
    } else if draft.endpoints.iter().any(|url| url.starts_with("https:")) {
        "the TLS keys"
    } else {
        return None;
    };
    Some(format!(
        "A rebuild needs {keys}. To save them with each backup, add:\nbackups: {{encrypt: {{to: age1…}}, files: true}}"
    ))
}
