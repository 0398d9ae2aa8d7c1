//! A whole cluster as a backup describes it: its inventory entry and its hosts.

use std::collections::BTreeMap;

use jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use serde::{Deserialize, Serialize};

use super::HostDescription;
use crate::cluster::certificate::{build_chain, decode_pem};
use crate::cluster::host::ClusterConfig;
use crate::cluster::upgrade::WantedVersion;

pub const CLUSTER_SCHEMA: &str = "etcdops/cluster/v1";
/// The newest format that this version reads.
pub const CLUSTER_FORMAT: u32 = 1;

/// It holds no secrets and no commands. Anyone who can write to a bucket can forge one, so whoever reads it must check
/// each value before it reaches a host, an inventory or a command line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterDescription {
    pub schema: String,
    pub inventory: ClusterConfig,
    #[serde(default)]
    pub preferences: Preferences,
    #[serde(default)]
    pub client: ClientIdentity,
    /// The hosts of the members, by their names in the inventory. A host that was never inspected has no entry.
    #[serde(default)]
    pub hosts: BTreeMap<String, HostDescription>,
}

/// The keys of an inventory entry that are not part of its [`ClusterConfig`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Preferences {
    pub want_members: Option<u32>,
    pub want_version: Option<WantedVersion>,
    /// The problem codes of `health.ignore`.
    pub ignored: Vec<String>,
    /// `None`: the default.
    pub keep_runs: Option<u32>,
}

/// How the machine that took the backup has connected to etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientIdentity {
    /// The certificates in `tls.ca`, as PEM.
    pub ca: String,
    /// Of the certificate in `tls.cert`. With authentication, it may be the etcd user.
    pub common_name: Option<String>,
}

impl ClusterDescription {
    /// The date of the host description that is the most out of date.
    pub fn find_oldest_date(&self) -> Option<Timestamp> {
        self.hosts.values().map(|host| host.at).min()
    }

    /// The hosts whose settings are known.
    pub fn list_hosts_with_settings(&self) -> impl Iterator<Item = (&str, &HostDescription)> {
        self.hosts.iter().filter(|(_, host)| host.settings.is_some()).map(|(name, host)| (name.as_str(), host))
    }

    /// Every CA that the members or the bastion have trusted, and the intermediate CAs in the members' certificate files.
    pub fn list_cas(&self) -> Vec<CertificateDer<'static>> {
        let mut found = decode_pem(&self.client.ca);
        for host in self.hosts.values() {
            found.extend(host.trusted.values().flat_map(|trusted| decode_pem(&trusted.pem)));
            found.extend(host.certificates.values().flat_map(|own| decode_pem(&own.pem).into_iter().skip(1)));
        }

        let mut distinct = Vec::new();
        for ca in found {
            if !distinct.contains(&ca) {
                distinct.push(ca);
            }
        }
        distinct
    }

    /// The CAs that have issued the certificates of the members. New hosts need their keys.
    pub fn list_issuers(&self) -> Vec<CertificateDer<'static>> {
        let cas = self.list_cas();
        let mut issuers = Vec::new();
        for own in self.hosts.values().flat_map(|host| host.certificates.values()) {
            let Some(leaf) = decode_pem(&own.pem).into_iter().next() else { continue };
            if let Some(issuer) = build_chain(&leaf, &cas).into_iter().nth(1)
                && !issuers.contains(&issuer)
            {
                issuers.push(issuer);
            }
        }
        issuers
    }
}
