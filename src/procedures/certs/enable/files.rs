//! The certificates and CA files that each member lacks. Existing files are verified, and never overwritten.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::member::{TlsMember, list_ports};
use super::{Conversion, refusal};
use crate::base::duration::Span;
use crate::base::hint::{Hint, same_command};
use crate::cluster::certificate::{Certificate, chains_to, decode_pem};
use crate::cluster::inventory::address::parse_url;
use crate::op::host::sample::HostSample;
use crate::op::host::{PemFiles, Renewed};
use crate::op::{self, CallError, Observations};
use crate::procedures::certs::key_pair::{KeyPairState, classify_key_pair};
use crate::procedures::certs::steps::certificates_make::{NewKeyPair, list_cluster_names};
use crate::procedures::certs::steps::tls_compare::TlsCompare;
use crate::step::{NotDone, StepContext};

/// Long enough to see clients that connect for each request.
const SAMPLE_LENGTH: Span = Span::seconds(2);

pub(super) struct FilePlanner<'a> {
    pub request: &'a TlsCompare,
    pub context: &'a StepContext<'a>,
    pub observations: &'a Observations,
    pub moves_peers: bool,
}

impl FilePlanner<'_> {
    pub(super) fn plan_files(&self, members: &[TlsMember<'_>], conversion: &mut Conversion) -> Result<(), NotDone> {
        let found: Vec<_> = members.iter().map(|member| self.read_files(member)).collect();

        for (member, found) in members.iter().zip(found) {
            let found = found?;
            for flag in self.list_flags(member) {
                if flag.ends_with("cert-file") {
                    self.plan_certificate(member, flag, found, conversion)?;
                } else if flag.ends_with("ca-file") {
                    self.plan_bundle(member, flag, found, conversion)?;
                }
            }
        }
        Ok(())
    }

    fn list_flags(&self, member: &TlsMember<'_>) -> Vec<&'static str> {
        member.list_file_flags(self.request.goal(), self.moves_peers)
    }

    fn read_files(&self, member: &TlsMember<'_>) -> Result<&PemFiles, &CallError> {
        let flags = self.list_flags(member).into_iter().chain(["peer-trusted-ca-file"]);
        let paths: BTreeSet<String> = flags.map(|flag| member.path_for(flag)).collect();
        self.observations.query_host(&member.host.name, op::ReadCertificates { paths: paths.into_iter().collect() })
    }

    fn plan_bundle(
        &self,
        member: &TlsMember<'_>,
        flag: &str,
        found: &PemFiles,
        conversion: &mut Conversion,
    ) -> Result<(), NotDone> {
        let path = member.path_for(flag);
        match found.get(&path) {
            // Clients may have a CA of their own, which this run does not touch.
            Some(_) if flag == "trusted-ca-file" && member.configured(flag).is_some() => Ok(()),
            Some(pem) if self.contains_ca(pem) => Ok(()),
            Some(_) => Err(refuse_other_ca(member, &format!("{path} contains another CA"))),
            None => {
                check_creatable(member, flag, &path)?;
                conversion.bundles.insert(member.host.name.clone(), path);
                Ok(())
            }
        }
    }

    fn contains_ca(&self, pem: &str) -> bool {
        let trusted = decode_pem(pem);
        decode_pem(&self.request.ca).iter().any(|ca| trusted.contains(ca))
    }

    /// Plans a new key pair, or a renewal that adds the names which the existing certificate lacks.
    fn plan_certificate(
        &self,
        member: &TlsMember<'_>,
        flag: &str,
        found: &PemFiles,
        conversion: &mut Conversion,
    ) -> Result<(), NotDone> {
        let host = &member.host.name;
        let cert = member.path_for(flag);
        let key = member.path_for(&flag.replace("cert-file", "key-file"));

        match found.get(&cert) {
            Some(pem) => self.check_issuer(member, &cert, pem)?,
            None => {
                check_creatable(member, flag, &cert)?;
                self.check_key_readable(member)?;
            }
        }

        match classify_key_pair(found, &cert, &key) {
            KeyPairState::Absent => {
                let names = self.list_new_names(member).into_iter().collect();
                conversion.certificates.insert(host.clone(), NewKeyPair { cert, key, common_name: None, names });
                Ok(())
            }
            KeyPairState::KeyOnly => Err(refuse_unusable(member, &format!("{key} exists without its certificate"))),
            KeyPairState::Unusable { reason } => Err(refuse_unusable(member, &reason)),
            KeyPairState::Complete { certificate, .. } => {
                let required = self.list_required_names(member, flag);
                let names: Vec<String> = required.into_iter().filter(|name| !certificate.has_name(name)).collect();
                if !names.is_empty() {
                    let renewal = Renewed { path: cert, fingerprint: certificate.fingerprint, key: Some(key), names };
                    add_renewal(conversion.renewals.entry(host.clone()).or_default(), renewal);
                }
                Ok(())
            }
        }
    }

    /// Refuses a certificate of another CA. This comes before its other faults, because `--ca` is probably wrong.
    fn check_issuer(&self, member: &TlsMember<'_>, path: &str, pem: &str) -> Result<(), NotDone> {
        let Some(certificate) = Certificate::first_from_pem(pem) else { return Ok(()) };
        if decode_pem(&self.request.ca).iter().any(|ca| chains_to(pem, ca, &[])) {
            return Ok(());
        }
        Err(refuse_other_ca(member, &format!("{path} was issued by another CA ({})", certificate.issuer)))
    }

    /// A new key belongs to the user of the unit, which says nothing about the user in a container.
    fn check_key_readable(&self, member: &TlsMember<'_>) -> Result<(), NotDone> {
        let service = member.service();
        let Some(data_dir) = service.storage.data_dir.as_ref().filter(|_| service.config.mounts().is_some()) else {
            return Ok(());
        };

        let host = &member.host.name;
        let owner = &self.observations.stat(host, data_dir)?.owner;
        let user = owner.split(':').next().unwrap_or_default();
        if user == service.unit.user.as_deref().unwrap_or("root") {
            return Ok(());
        }
        Err(refusal(
            format!("etcd on {host} runs in a container as {user}, who could not read a new key"),
            Hint::repair(format!(
                "provide {} and its key yourself, and name their CA with --ca",
                member.path_for("cert-file")
            )),
        ))
    }

    /// The names that an existing certificate must have. A port that serves TLS already gets only the requested ones.
    fn list_required_names(&self, member: &TlsMember<'_>, flag: &str) -> BTreeSet<String> {
        if flag == "peer-cert-file" {
            return list_url_hosts(&member.member.peer_urls).collect();
        }

        let mut names: BTreeSet<String> = self.request.names.iter().cloned().collect();
        if !member.serves_tls_clients() {
            names.extend(list_url_hosts(member.member.client_urls.iter().chain(&member.host.client_url)));
            names.extend(self.list_shared_names(member));
        }
        names
    }

    /// The names at which clients reach any member: load balancers in the inventory, and the SRV domain.
    fn list_shared_names(&self, member: &TlsMember<'_>) -> Vec<String> {
        let cluster = self.context.cluster;
        let balancers = cluster.endpoints.iter().filter(|url| cluster.host_of_url(url).is_none());

        let mut names: Vec<String> = list_url_hosts(balancers).collect();
        names.extend(list_cluster_names(&StepContext { host: Some(member.host), ..*self.context }));
        names
    }

    fn list_new_names(&self, member: &TlsMember<'_>) -> BTreeSet<String> {
        let mut names = self.list_required_names(member, "cert-file");
        names.extend(self.list_required_names(member, "peer-cert-file"));
        names.extend(list_url_hosts(member.host.peer_url.iter().chain(&member.host.client_url)));
        names.extend(list_url_hosts(&member.client_listeners()));
        names.extend(self.list_addresses_in_use(member).iter().map(IpAddr::to_string));
        names
    }

    /// The addresses that clients connect to, and from which the member dials its peers. etcd rejects a peer whose
    /// certificate lacks its source address. A host may have hundreds of others, so they are only the fallback.
    fn list_addresses_in_use(&self, member: &TlsMember<'_>) -> Vec<IpAddr> {
        let samples = sample_connections(member, self.observations);
        let traffic = samples.iter().flatten().flat_map(|sample| sample.clients.iter().chain(&sample.peers));
        let mut addresses: Vec<IpAddr> = traffic.filter_map(|traffic| traffic.local.parse().ok()).collect();

        if !samples.iter().all(|sample| sample.is_ok_and(|sample| sample.lists_connections)) {
            addresses.extend(member.service().start_environment.addresses.iter().flatten());
        }
        addresses.retain(|address| !matches!(address, IpAddr::V6(address) if address.is_unicast_link_local()));
        addresses
    }
}

/// A file that serves both clients and peers is renewed once, with the names of both.
fn add_renewal(renewals: &mut Vec<Renewed>, mut renewal: Renewed) {
    let Some(known) = renewals.iter_mut().find(|known| known.path == renewal.path) else {
        renewals.push(renewal);
        return;
    };
    renewal.names.retain(|name| !known.names.contains(name));
    known.names.extend(renewal.names);
}

/// The connections of a member, for each of its client ports.
pub(super) fn sample_connections<'o>(
    member: &TlsMember<'_>,
    observations: &'o Observations,
) -> Vec<Result<&'o HostSample, &'o CallError>> {
    let peer_ports: Vec<u16> = list_ports(&member.member.peer_urls).into_iter().collect();

    let mut samples = Vec::new();
    for client_port in list_ports(&member.client_listeners()) {
        let sample = op::Sample { length: SAMPLE_LENGTH, client_port, peer_ports: peer_ports.clone() };
        samples.push(observations.query_host(&member.host.name, sample));
    }
    samples
}

/// Wildcard addresses name no machine, and every certificate has `localhost`.
fn list_url_hosts<'u>(urls: impl IntoIterator<Item = &'u String>) -> impl Iterator<Item = String> {
    let addresses = urls.into_iter().filter_map(|url| parse_url(url));
    let named = addresses.filter(|at| at.host.parse::<IpAddr>().map_or(!at.is_loopback(), |ip| !ip.is_unspecified()));
    named.map(|at| at.host.trim_end_matches('.').to_owned())
}

fn check_creatable(member: &TlsMember<'_>, flag: &str, path: &str) -> Result<(), NotDone> {
    if member.configured(flag).is_some() {
        let reason = format!("on {}, {flag} names {path}, which does not exist", member.host.name);
        return Err(refusal(reason, Hint::repair("restore the file or remove the setting").and_run(same_command())));
    }
    Ok(())
}

fn refuse_other_ca(member: &TlsMember<'_>, finding: &str) -> NotDone {
    let reason = format!("on {}, {finding}", member.host.name);
    refusal(reason, "to continue with that CA, add: --ca FILE --ca-key FILE")
}

fn refuse_unusable(member: &TlsMember<'_>, finding: &str) -> NotDone {
    let host = &member.host.name;
    refusal(
        format!("on {host}, {finding}"),
        Hint::repair(format!("correct or remove it on {host}")).and_run(same_command()),
    )
}
