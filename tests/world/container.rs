//! etcd in a container of podman, which a unit starts: data and settings have other paths and places there.

use super::build::{client_url, founders, peer_url};
use super::service::ENV_FILE;
use super::state::{FileEntry, SimHost};
use etcdops::cluster::host::ServiceKind;

const UNIT_FILE: &str = "/etc/systemd/system/etcd.service";

/// The same host with a container instead of a binary; a host without a member knows no cluster yet.
pub(super) fn host(mut host: SimHost, voters: &[String]) -> SimHost {
    let name = &host.name;
    let version = host.version;
    let peer = peer_url(name);
    let client = client_url(name);
    let cluster =
        if voters.contains(name) { format!(" --initial-cluster={}", founders(voters)) } else { String::new() };
    let text = format!(
        "[Service]
Type=notify
ExecStart=/usr/bin/podman run --rm --replace --name etcd --network host \\
  -v /var/lib/etcd:/etcd-data -e ETCD_DATA_DIR=/etcd-data/default quay.io/coreos/etcd:v{version} \\
  etcd --name={name} --listen-peer-urls={peer} --listen-client-urls={client} \\
  --initial-advertise-peer-urls={peer} --advertise-client-urls={client}{cluster}
Restart=on-failure
"
    );
    host.files.retain(|path, _| path != ENV_FILE && *path != host.unit.file);
    host.files.insert(UNIT_FILE.to_owned(), FileEntry::file(&text, "root:root"));
    UNIT_FILE.clone_into(&mut host.unit.file);
    host.unit.kind = ServiceKind::Container;
    host
}

impl SimHost {
    /// etcd's own tools are in images only.
    pub(super) fn lacks_tools(&self) -> bool {
        self.bare || matches!(self.unit.kind, ServiceKind::StaticPod | ServiceKind::Container)
    }
}
