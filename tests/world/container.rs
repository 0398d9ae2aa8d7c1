//! Runs etcd in a podman container that a systemd unit starts. Its data has another path inside the container, and its
//! settings are arguments in the unit file.

use super::build::{client_url, format_initial_cluster, peer_url};
use super::service::ENV_FILE;
use super::state::{FileEntry, SimHost};
use etcdops::cluster::host::ServiceKind;

const UNIT_FILE: &str = "/etc/systemd/system/etcd.service";

/// Converts a host to a container deployment. A spare host gets no `--initial-cluster`.
pub(super) fn host(mut host: SimHost, voters: &[String]) -> SimHost {
    let name = &host.name;
    let version = host.version;
    let peer = peer_url(name);
    let client = client_url(name);
    let cluster = if voters.contains(name) {
        format!(" --initial-cluster={}", format_initial_cluster(voters))
    } else {
        String::new()
    };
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
    /// With pods and containers, etcdctl and etcdutl exist only in the image.
    pub(super) fn lacks_tools(&self) -> bool {
        self.tools_removed || matches!(self.unit.kind, ServiceKind::StaticPod | ServiceKind::Container)
    }
}
