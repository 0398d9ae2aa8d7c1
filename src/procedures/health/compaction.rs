//! Finds a growing database whose key history nobody compacts.

use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::format_thousands;
use crate::base::size::format_bytes;
use crate::cluster::host::ServiceKind;
use crate::cluster::metrics::to_integer;
use crate::findings::CheckResult;
use crate::findings::problem::{Code, warning};
use crate::host::service::ServiceState;
use crate::host::settings::quota;
use crate::observe::Evidence;

const COMPACT_REVISION: &str = "etcd_debugging_mvcc_compact_revision";

/// Smaller databases are not reported, unless they use a quarter of their quota.
const LARGE: u64 = 100 << 20;
const MANY_REVISIONS: u64 = 1000;

/// The store of one member.
#[derive(Clone, Copy, Debug)]
struct History {
    revision: u64,
    /// 0: never compacted.
    compacted: u64,
    keys: u64,
    in_use: u64,
    quota: u64,
}

impl History {
    fn retained(self) -> u64 {
        self.revision.saturating_sub(self.compacted)
    }

    /// A client that compacts regularly retains only a small part of all revisions.
    fn keeps_growing(self) -> bool {
        let is_large = self.in_use >= LARGE.min(self.quota / 4);
        is_large && self.retained() >= MANY_REVISIONS.max(self.keys.saturating_mul(2)).max(self.compacted)
    }
}

/// Whether etcd is known to have no auto-compaction, and no Kubernetes API server that compacts for it.
fn has_no_compactor(service: &ServiceState) -> bool {
    let is_kubernetes = matches!(service.kind, ServiceKind::StaticPod | ServiceKind::K3s)
        || service.traces.kubeadm
        || !service.kubernetes.api_server_endpoints.is_empty();
    let is_known = service.process.read_error.is_none() && service.config.find_doubt_about_all_settings().is_none();
    let retention = service.setting("auto-compaction-retention").unwrap_or_default();
    is_known && !is_kubernetes && !retention.contains(|digit: char| ('1'..='9').contains(&digit))
}

pub(super) fn check(evidence: &Evidence, hosts: &[(String, ServiceState)]) -> Option<CheckResult> {
    let observed = &evidence.observed;
    let services: Vec<_> = hosts.iter().filter(|(host, _)| observed.on_host(host).is_some()).collect();
    if services.is_empty() || !services.iter().all(|(_, service)| has_no_compactor(service)) {
        return None;
    }
    let history = observed.members.iter().filter(|state| state.member.is_some()).find_map(|state| {
        Some(History {
            revision: state.revision?,
            compacted: to_integer(evidence.metrics.get(&state.endpoint)?.value(COMPACT_REVISION)?),
            keys: evidence.key_count().unwrap_or(0),
            in_use: state.db_size_in_use.or(state.db_size)?,
            quota: state.db_quota.unwrap_or(quota::DEFAULT_QUOTA),
        })
    });
    let history = history.filter(|history| history.keeps_growing())?;
    let text = format!(
        "The key history is never compacted. The database keeps {} revisions in {}, and grows until it is full.",
        format_thousands(history.retained()),
        format_bytes(history.in_use)
    );
    let hint = Hint::when("To keep one hour of history", etcdops("settings set").arg("auto-compaction-retention=1h"));
    Some(CheckResult::failed(Vec::new(), warning(Code::NeverCompacted, text, hint)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::settings::{Setting, SettingFrom};

    #[test]
    fn only_a_large_history_that_nobody_compacts_is_reported() {
        let growing = History { revision: 500_000, compacted: 0, keys: 300, in_use: 200 << 20, quota: 2 << 30 };
        assert!(growing.keeps_growing());
        assert!(History { compacted: 1000, ..growing }.keeps_growing(), "compacted once, long ago");
        assert!(History { in_use: 8 << 20, quota: 16 << 20, ..growing }.keeps_growing(), "a small quota");
        assert!(!History { in_use: 8 << 20, ..growing }.keeps_growing(), "small");
        assert!(!History { revision: 200, keys: 10, ..growing }.keeps_growing(), "fresh");
        assert!(!History { keys: 400_000, ..growing }.keeps_growing(), "the revisions are live keys");
        assert!(!History { compacted: 450_000, ..growing }.keeps_growing(), "a client compacts");
    }

    #[test]
    fn kubernetes_and_auto_compaction_count_as_compactors() {
        let with_retention = |value: &str| {
            let setting = Setting { value: value.to_owned(), from: SettingFrom::Flag };
            ServiceState {
                settings: [("auto-compaction-retention".to_owned(), setting)].into(),
                ..ServiceState::default()
            }
        };
        assert!(has_no_compactor(&ServiceState::default()) && has_no_compactor(&with_retention("0s")));
        assert!(!has_no_compactor(&with_retention("72h")));
        assert!(!has_no_compactor(&ServiceState { kind: ServiceKind::StaticPod, ..ServiceState::default() }));
    }
}
