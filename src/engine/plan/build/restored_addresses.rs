//! Refuses a restore onto addresses that the hosts' certificates do not cover.

use std::collections::BTreeSet;

use super::Builder;
use crate::base::hint::etcdops;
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
        let calls = self.steps.iter().flat_map(|step| &step.calls);
        let restores = calls.filter(|call| call.effects().staging_dir().is_some());
        let names: BTreeSet<&str> = restores.filter_map(|call| call.host.as_deref()).collect();
        let hosts = names.iter().filter_map(|name| self.request.cluster.host(name));
        let faults: Vec<HostFault> = hosts.filter_map(|host| self.find_uncovered(host, names.len() > 1)).collect();

        let hint = etcdops("certs renew").args(faults.iter().map(|fault| fault.host.as_str())).to_string();
        for fault in faults {
            let reason = format!("{}: {}", fault.host, fault.cause);
            if !self.accept_guard((CERTIFICATES, COVERED), &reason) {
                let accept = Some(CERTIFICATES.to_owned());
                let mut refusal = Refusal { hint: Some(hint.clone()), accept, ..Refusal::at("", reason) };
                refusal.detail.unfit_hosts.push(fault);
                self.refusals.push(refusal);
            }
        }
    }

    fn find_uncovered(&self, host: &Host, has_peers: bool) -> Option<HostFault> {
        let cluster = self.request.cluster;
        let found = self.observations.peek::<CertificatesState>(&Query::on_host(&host.name, op::Certificates))?;
        found.files.iter().find_map(|file| {
            let url = match file.setting.as_str() {
                "peer-cert-file" if has_peers => host.peer_url.as_ref()?,
                "cert-file" if cluster.tls_for(host).server_name.is_none() => {
                    host.client_url.as_ref().filter(|url| cluster.endpoints.contains(url))?
                }
                _ => return None,
            };
            let address = parse_url(url).filter(|at| at.is_https && is_invalid_for(file, &at.host))?.host;
            let cause = format!("the certificate {} is not valid for {address}", file.path);
            let cure = format!("Run: {}", etcdops("certs renew").arg(&host.name));
            Some(HostFault::new(&host.name, Basis::Guard, cause, cure))
        })
    }
}

/// Older versions of etcd accept the common name of a certificate without alternative names.
fn is_invalid_for(file: &CertificateState, address: &str) -> bool {
    decode_pem(&file.pem).first().is_some_and(|leaf| {
        Certificate::from_der(leaf).is_some_and(|read| !read.names.is_empty()) && !is_valid_for(leaf, address)
    })
}
