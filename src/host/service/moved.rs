//! Finds the traces of an IP address that the host no longer has.

use std::net::IpAddr;

use super::ServiceState;
use super::signs::SINGLE_HOST;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ServiceKind;
use crate::cluster::inventory::address::parse_url;
use crate::host::settings::next_start::uses_certificates;

const LISTEN: [&str; 2] = ["listen-peer-urls", "listen-client-urls"];
const ADVERTISE: [&str; 2] = ["initial-advertise-peer-urls", "advertise-client-urls"];

/// An address that the host has lost, and the one on which etcd listens instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressChange {
    pub old: IpAddr,
    pub new: IpAddr,
}

/// Skips the addresses that do not identify one machine.
fn parse_addresses(urls: &str) -> impl Iterator<Item = IpAddr> {
    let all = urls.split(',').filter_map(|url| parse_url(url)?.host.parse::<IpAddr>().ok());
    all.filter(|address| !address.is_loopback() && !address.is_unspecified())
}

impl ServiceState {
    fn configured_addresses(&self, keys: [&'static str; 2]) -> impl Iterator<Item = IpAddr> {
        keys.into_iter().flat_map(|key| parse_addresses(self.config.value(key).unwrap_or_default()))
    }

    /// This is unknown for a container, which may have addresses of its own.
    fn has_address(&self, address: IpAddr) -> Option<bool> {
        let own = self.start_environment.addresses.as_ref().filter(|_| self.config.container.is_none())?;
        Some(own.contains(&address))
    }

    /// An address that etcd is set to listen on, and that the host lacks.
    pub fn lost_listen_address(&self) -> Option<IpAddr> {
        self.configured_addresses(LISTEN).find(|address| self.has_address(*address) == Some(false))
    }

    /// The change of address that has made one of these comma-separated URLs stale.
    ///
    /// An address in another network is not stale, because a router may forward it. kubeadm does not set up such
    /// forwarding, so for a static pod this applies only if one address is public and the other private.
    pub fn find_address_change(&self, urls: &str) -> Option<AddressChange> {
        let old = parse_addresses(urls).find(|address| self.has_address(*address) == Some(false))?;
        let is_pod = self.kind == ServiceKind::StaticPod;
        let replaces = |new: &IpAddr| match (old, *new) {
            (IpAddr::V4(old), IpAddr::V4(new)) => {
                old.octets()[..3] == new.octets()[..3] || is_pod && old.is_private() == new.is_private()
            }
            (IpAddr::V6(old), IpAddr::V6(new)) => is_pod || old.segments()[..4] == new.segments()[..4],
            _ => false,
        };
        let mut present = self.configured_addresses(LISTEN).filter(|address| self.has_address(*address) == Some(true));
        Some(AddressChange { old, new: present.find(replaces)? })
    }

    /// How to replace a lost address in etcd's configuration, with a template variable for the host.
    pub fn advise_address_change(&self, old: IpAddr, new: Option<IpAddr>) -> Hint {
        let has_old =
            |key: &&str| parse_addresses(self.config.value(key).unwrap_or_default()).any(|address| address == old);
        let places =
            LISTEN.into_iter().chain(ADVERTISE).filter(has_old).filter_map(|key| self.config.locate_setting(key));
        let mut files: Vec<String> = places.map(|place| place.path).collect();
        files.sort();
        files.dedup();
        let files = if files.is_empty() { "etcd's configuration".to_owned() } else { files.join(" and ") };
        let named = new.map_or_else(|| "the new address".to_owned(), |new| new.to_string());
        let mut hint = Hint::repair(format!("On {SINGLE_HOST}, replace every {old} in {files} with {named}."));
        // With a known new address, etcd already serves there.
        if new.is_none() && uses_certificates(&self.config) {
            let renew = etcdops("certs renew").arg(SINGLE_HOST);
            hint = hint.line(Hint::when("Add the new address to etcd's certificates", renew));
        }
        hint.line(self.advise_kubernetes_address())
    }

    /// The reminder that kubeadm wrote the node's address into other files too. Empty on other hosts.
    pub fn advise_kubernetes_address(&self) -> Hint {
        if self.kind != ServiceKind::StaticPod {
            return Hint::default();
        }
        Hint::text(
            "The API server's manifest and certificate, and the kubeconfig files in /etc/kubernetes, need the new address too.",
        )
    }
}
