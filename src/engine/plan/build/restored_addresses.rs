//! Refuses a restore onto addresses that the hosts' certificates do not cover.

use std::collections::BTreeSet;

use super::Builder;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::certificate::path::is_valid_for;
use crate::cluster::certificate::{Certificate, decode_pem};
use crate::cluster::host::Host;
use crate::cluster::inventory::address::parse_url;
use crate::engine::plan::request::Refusal;
use crate::op::host::{CertificateState, CertificatesState};
use crate::op::{self, Query};
use crate::procedures::recovery::assess::{Basis, HostFault};

const CERTIFICATES: &str = "certificates";
const COVERED: &str = "The certificates are valid for the addresses of the restored members.";

impl Builder<'_> {
    pub(super) fn check_restored_addresses(&mut self) {
        let restores = self.planned_calls().filter(|call| call.effects().staging_dir().is_some());
        let mut names: BTreeSet<&str> = restores.filter_map(|call| call.host.as_deref()).collect();
        if !names.is_empty() {
            // Other members may join the restored ones.
            let starts = self.planned_calls().filter(|call| call.starts_member());
            names.extend(starts.filter_map(|call| call.host.as_deref()));
        }
        let has_peers = names.len() > 1;
        let hosts = names.iter().filter_map(|name| self.request.cluster.host(name));
        let faults: Vec<HostFault> = hosts.filter_map(|host| self.find_uncovered(host, has_peers)).collect();

        let hint = Hint::from(etcdops("certs renew").args(faults.iter().map(|fault| fault.host.as_str())));
        for fault in faults {
            let reason = format!("{}: {}", fault.host, fault.cause);
            if !self.accept_guard(CERTIFICATES, COVERED, &reason) {
                let accept = Some(CERTIFICATES.to_owned());
                let mut refusal = Refusal { hint: Some(hint.clone()), accept, ..Refusal::at("", reason) };
                refusal.detail.unfit_hosts.push(fault);
                self.refusals.push(refusal);
            }
        }
    }

    fn find_uncovered(&self, host: &Host, has_peers: bool) -> Option<HostFault> {
        let certificates =
            self.observations.peek::<CertificatesState>(&Query::on_host(&host.name, op::Certificates))?;
        for file in &certificates.files {
            let Some(url) = self.verified_url(file, host, has_peers).and_then(parse_url) else { continue };
            if url.is_https && is_invalid_for(file, &url.host) {
                let address = url.host;
                let cause = format!("the certificate {} is not valid for {address}", file.path);
                let cure = Hint::when("Run", etcdops("certs renew").arg(&host.name));
                return Some(HostFault::new(&host.name, Basis::Guard, cause, cure));
            }
        }
        None
    }

    /// The URL against which the peers or this machine verify the certificate, if any of them does.
    fn verified_url<'h>(&self, file: &CertificateState, host: &'h Host, has_peers: bool) -> Option<&'h str> {
        let cluster = self.request.cluster;
        match file.setting.as_str() {
            "peer-cert-file" if has_peers => host.peer_url.as_deref(),
            "cert-file" if cluster.tls_for(host).server_name.is_none() => {
                host.client_url.as_ref().filter(|url| cluster.endpoints.contains(url)).map(String::as_str)
            }
            _ => None,
        }
    }
}

fn is_invalid_for(file: &CertificateState, address: &str) -> bool {
    let chain = decode_pem(&file.pem);
    let Some(leaf) = chain.first() else {
        return false;
    };

    // Older versions of etcd accept the common name of a certificate without alternative names.
    let has_alternative_names = Certificate::from_der(leaf).is_some_and(|read| !read.names.is_empty());
    has_alternative_names && !is_valid_for(leaf, address)
}
