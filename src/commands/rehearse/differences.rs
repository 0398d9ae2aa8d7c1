//! What a rehearsal cannot show of the real thing.

use crate::cluster::host::{ClusterConfig, ServiceKind};
use crate::cluster::version::Version;
use crate::etcd_files::Manifest;

pub(super) fn all(cluster: &ClusterConfig, manifest: &Manifest, version: Version) -> Vec<String> {
    let mut all = vec!["the backup is uploaded over SSH, and each host has its own disk".to_owned()];
    if let Some(own) = manifest.source.version.filter(|own| *own != version) {
        all.push(format!("{} runs etcd {own}, not {version}", cluster.name));
    }
    let kind = cluster.hosts.first().map(|host| host.service.kind);
    all.push(match kind {
        Some(ServiceKind::StaticPod) => "kubelet stops and starts etcd, from its manifest".to_owned(),
        Some(ServiceKind::K3s) => "k3s stops and starts etcd, and restores it with its own command".to_owned(),
        _ => "systemd stops and starts etcd, with your unit and its settings".to_owned(),
    });
    if cluster.hosts.iter().any(|host| host.freeze.is_some()) {
        all.push("configuration management is frozen first (`freeze` of the inventory)".to_owned());
    }
    if manifest.content.v2_keys.is_some() {
        all.push("the hosts must be configured to serve the v2 API".to_owned());
    }
    all.push(match cluster.clients {
        Some(_) => "clients are stopped and started (`clients` of the inventory)".to_owned(),
        None => "clients that saw later data must be restarted".to_owned(),
    });
    all
}
