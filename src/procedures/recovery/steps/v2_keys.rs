//! How a restore brings back the v2 keys of a snapshot.

use super::briefing::RecoveryBriefing;
use super::leases::Revoke;
use super::remains::Remains;
use crate::etcd_files::Manifest;
use crate::etcd_files::v2_export::V2Summary;
use crate::host::service::ServiceState;
use crate::host::settings::{self, catalog};

const ENABLE_V2: &str = "enable-v2";

pub(super) struct V2Plan<'a> {
    saved: V2Summary,
    /// The restored member through which the keys are written. `None`: no such member will serve the v2 API.
    pub(super) host: Option<&'a str>,
    pub(super) pauses_patroni: bool,
}

impl<'a> V2Plan<'a> {
    /// Returns `None` if the backup has no v2 keys.
    pub(super) fn new(backup: &Manifest, remains: &Remains<'a>, restored: &[&str], leases: Revoke) -> Option<Self> {
        let saved = backup.content.v2_keys.filter(|saved| saved.has_nodes())?;
        let serving = remains.names(|host| restored.contains(&host.name) && host.service.is_some_and(will_serve_v2));
        let pauses_patroni = saved.patroni_clusters > 0 && leases != Revoke::None;
        Some(Self { saved, host: serving.first().copied(), pauses_patroni })
    }

    pub(super) fn brief(&self, briefing: &mut RecoveryBriefing<'_>) {
        let keys = self.saved.format_keys();
        if self.host.is_none() {
            briefing.warn(format!("The restored members will not serve the v2 API. Not restored: {keys}."));
            return;
        }

        briefing.warn(format!(
            "The backup has {keys}. Those that have not expired are written back with new indexes, so restart the v2 \
             clients afterwards."
        ));
        if self.pauses_patroni {
            briefing.warn(
                "Patroni will be paused, because its v2 keys may name an earlier primary. Unless a primary is still \
                 running, you must fail over manually.",
            );
            briefing.add_next_step(
                "If Patroni gets no leader, promote the node with the latest timeline and WAL position",
                "patronictl failover",
            );
            briefing.add_next_step("Once Patroni has a leader, enable automatic failover again", "patronictl resume");
        }
    }
}

/// Whether etcd serves the v2 API after its next start.
pub(super) fn will_serve_v2(service: &ServiceState) -> bool {
    let version = service.software.version;
    if version.is_some_and(|version| !version.has_v2_api()) {
        return false;
    }
    match service.config.settings.get(ENABLE_V2) {
        Some(setting) => settings::is_true(&setting.value, &setting.from),
        None => {
            catalog::find(ENABLE_V2).zip(version).is_some_and(|(known, version)| known.default_in(version) == "true")
        }
    }
}
