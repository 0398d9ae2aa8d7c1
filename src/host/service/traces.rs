//! What installers leave on a host: signs of kubeadm, configuration management agents, and certificates for etcd's clients.

use std::collections::{BTreeMap, BTreeSet};

use super::ServiceState;
use super::signs::{MEMBER, SINGLE_HOST};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::certificate::{Certificate, chains_to, decode_pem};
use crate::cluster::host::ServiceKind;
use crate::host::settings::next_start::list_tls_files;
use crate::host::settings::next_start::needs::PemFile;

/// Facts about a host that hold even if etcd is not installed there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traces {
    /// The host has kubeadm, or its directory of static pods.
    pub kubeadm: bool,
    /// There is a member's data in `/var/lib/etcd`.
    pub usual_data: bool,
    /// The client certificate that the API server's manifest names.
    pub api_server_certificate: Option<String>,
    /// The certificate files next to those of etcd and kubeadm, and the one that etcd's environment names for etcdctl, by path.
    pub certificates: BTreeMap<String, PemFile>,
    pub agents: BTreeSet<Agent>,
}

/// A configuration management agent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Agent {
    Puppet,
    /// The enabled systemd unit of Salt, Chef or ansible-pull.
    Unit(String),
}

impl Agent {
    /// Parses a name that a host has reported. A unit's name must be safe in a shell command.
    pub fn parse(name: &str) -> Option<Self> {
        if name == "puppet" {
            return Some(Self::Puppet);
        }
        let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c));
        is_plain.then(|| Self::Unit(name.to_owned()))
    }
}

/// Why a host has no etcd to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// A kubeadm node has neither a manifest nor data.
    Reset,
    /// A kubeadm node still has the data.
    ManifestMissing,
    /// Another host has neither the unit nor data in a known place.
    NotInstalled,
}

impl Absence {
    /// The finding, as a clause.
    pub fn text(self) -> &'static str {
        match self {
            Self::Reset => "the node has no etcd manifest and no data, as after `kubeadm reset`",
            Self::ManifestMissing => "the node has etcd's data, but no etcd manifest",
            Self::NotInstalled => "the etcd unit was not found on the host",
        }
    }

    /// The remedy for a member on such a host, with template variables.
    pub fn hint(self) -> Hint {
        let remove = etcdops("remove-member").arg(MEMBER);
        let in_unit = "If etcd runs in a systemd unit, set `service: {unit: NAME}` in the inventory.";
        match self {
            Self::Reset => Hint::from(remove)
                .line(format!("Then, on {SINGLE_HOST}: kubeadm join --control-plane ..."))
                .line(in_unit),
            Self::ManifestMissing => {
                Hint::repair(format!("On {SINGLE_HOST}, put etcd.yaml back into /etc/kubernetes/manifests."))
                    .line(in_unit)
            }
            Self::NotInstalled => Hint::when("If the host was rebuilt", remove)
                .line(format!("Then add {SINGLE_HOST} again with the tool that installed the cluster."))
                .line(Hint::when("If the unit has another name", etcdops("config check"))),
        }
    }
}

/// A certificate of etcd's CA that etcd itself does not use, such as the API server's.
#[derive(Clone, Debug)]
pub struct ClientCertificate<'a> {
    pub path: &'a str,
    pub certificate: Certificate,
    pub file: &'a PemFile,
    /// The API server uses it. The others may be unused.
    pub is_of_api_server: bool,
}

impl ServiceState {
    /// Why the host has no etcd, unless something there suggests one under another name.
    pub fn find_absence(&self) -> Option<Absence> {
        // The volumes of a removed container may still have the data.
        let leaves_no_traces = matches!(self.kind, ServiceKind::Process | ServiceKind::StandaloneContainer);
        if self.unit.exists || self.unit.masked.is_some() || !self.network.ports_open.is_empty() || leaves_no_traces {
            return None;
        }
        let has_data = self.traces.usual_data || self.storage.data_dir_exists && !self.storage.data_dir_empty;
        match (self.traces.kubeadm || self.kind == ServiceKind::StaticPod, has_data) {
            (true, false) => Some(Absence::Reset),
            (true, true) => Some(Absence::ManifestMissing),
            (false, false) => Some(Absence::NotInstalled),
            (false, true) => None,
        }
    }

    /// The other certificates on the host that a CA of etcd has issued. k3s and rke2 renew theirs at every start.
    pub fn client_certificates(&self) -> Vec<ClientCertificate<'_>> {
        if self.traces.certificates.is_empty() || self.kind == ServiceKind::K3s {
            return Vec::new();
        }
        let own: Vec<(&str, &str)> = list_tls_files(&self.config).collect();
        let bundles = own.iter().filter(|(key, _)| key.ends_with("trusted-ca-file"));
        let bundles = bundles.filter_map(|(_, path)| self.start_environment.needs.pem.get(*path));
        let cas: Vec<_> = bundles.flat_map(|file| decode_pem(&file.certificates)).collect();
        let others = self.traces.certificates.iter().filter(|(path, _)| own.iter().all(|(_, own)| own != path));
        let issued = others.filter_map(|(path, file)| {
            let certificate = Certificate::first_from_pem(&file.certificates).filter(|first| !first.is_ca)?;
            let is_issued = cas.iter().any(|ca| chains_to(&file.certificates, ca, &[]));
            let named = self.traces.api_server_certificate.as_ref();
            let is_of_api_server = named.map_or(path.ends_with("/apiserver-etcd-client.crt"), |named| named == path);
            is_issued.then_some(ClientCertificate { path, certificate, file, is_of_api_server })
        });
        issued.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{NetworkState, UnitState};

    #[test]
    fn a_host_counts_as_blank_only_without_data_and_open_ports() {
        let host = |kubeadm, usual_data| ServiceState {
            traces: Traces { kubeadm, usual_data, ..Traces::default() },
            ..ServiceState::default()
        };
        assert_eq!(host(true, false).find_absence(), Some(Absence::Reset));
        assert_eq!(host(true, true).find_absence(), Some(Absence::ManifestMissing));
        assert_eq!(host(false, false).find_absence(), Some(Absence::NotInstalled));
        assert_eq!(host(false, true).find_absence(), None);
        assert_eq!(
            ServiceState {
                network: NetworkState { ports_open: vec![2379], ..host(true, false).network },
                ..host(true, false)
            }
            .find_absence(),
            None
        );
        assert_eq!(
            ServiceState { unit: UnitState { exists: true, ..host(true, false).unit }, ..host(true, false) }
                .find_absence(),
            None
        );
    }
}
