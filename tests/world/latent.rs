//! Faults under which etcd still responds to etcdops, and which only an operator can repair.

use std::collections::BTreeSet;
use std::sync::Arc;

use etcdops::cluster::certificate::Certificate;
use etcdops::cluster::host::ServiceKind;
use etcdops::host::service::boot::{BootFault, StorageFault};

use super::World;
use super::service::ENV_FILE;
use super::state::State;

#[derive(Clone, Debug, Default)]
pub(super) struct Latent {
    pub(super) has_auth: bool,
    pub(super) auth_disabled: bool,
    pub(super) denies_hashes: bool,
    pub(super) drops_large_packets: BTreeSet<usize>,
    /// The hosts on which a firewall drops the bastion's connections to etcd. SSH works.
    pub(super) closed_client_ports: BTreeSet<usize>,
    pub(super) expired_ca: Option<Arc<Certificate>>,
    /// The hosts whose data volume is not in /etc/fstab.
    undeclared_mounts: BTreeSet<usize>,
}

impl State {
    pub(super) fn boot_faults(&self, host: usize) -> Vec<BootFault> {
        let unit = &self.hosts[host].unit;
        let is_disabled = !unit.enabled && unit.kind != ServiceKind::StaticPod;
        let storage = self.latent.undeclared_mounts.contains(&host).then(|| {
            let directory = self.unit_setting(host, "data-dir").unwrap();
            BootFault::Storage { mount_point: directory.clone(), directory, fault: StorageFault::Undeclared }
        });
        storage.into_iter().chain(is_disabled.then(|| BootFault::UnitDisabled("etcd.service".to_owned()))).collect()
    }
}

impl World {
    /// Makes the host start etcd at boot.
    pub fn enable(&self, host: &str) {
        let mut state = self.state();
        let host = state.find(host).unwrap();
        state.hosts[host].unit.enabled = true;
    }

    pub fn remove_from_fstab(&self, host: &str) {
        let mut state = self.state();
        let host = state.find(host).unwrap();
        state.latent.undeclared_mounts.insert(host);
    }

    pub fn disable_auth(&self) {
        self.state().latent.auth_disabled = true;
    }

    pub fn deny_hashes(&self) {
        self.state().latent.denies_hashes = true;
    }

    pub fn drop_large_packets(&self, host: &str) {
        let mut state = self.state();
        let host = state.find(host).unwrap();
        state.latent.drops_large_packets.insert(host);
    }

    pub fn close_client_port(&self, host: &str) {
        self.with_host(host, |state, index| state.latent.closed_client_ports.insert(index));
    }

    /// From its next start, the member rejects ordinary writes.
    pub fn lower_request_limit(&self, host: &str) {
        let text = self.read_file(host, ENV_FILE).unwrap();
        self.write_file(host, ENV_FILE, &format!("{text}ETCD_MAX_REQUEST_BYTES=32\n"));
    }

    pub fn expire_ca(&self) {
        let mut params = rcgen::CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(2020, 1, 1);
        let ca = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
        self.state().latent.expired_ca = Certificate::from_der(ca.der()).map(Arc::new);
    }

    pub fn repair_latent_faults(&self) {
        self.state().latent = Latent::default();
    }
}
