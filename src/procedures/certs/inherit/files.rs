//! Decides which TLS files a new host already has, which ones etcdops creates, and which ones the operator must provide.

use std::collections::BTreeMap;
use std::net::IpAddr;

use indexmap::IndexMap;
use rustls::pki_types::CertificateDer;
use serde::Serialize;

use super::names::{InheritedNames, MemberCertificate, inherit_described_names, inherit_names};
use super::source::{CA_FILES, KEY_PAIRS, Source, read_value};
use super::{Obstacle, Side, refusal};
use crate::base::hint::{Hint, etcdops, same_command};
use crate::base::humanize::and_list;
use crate::base::sort::CollectMap;
use crate::cluster::certificate::{Certificate, build_chain, chains_to, decode_pem, encode_pem, is_issued_by};
use crate::cluster::description::HostDescription;
use crate::cluster::inventory::address::parse_url;
use crate::etcd_files::host_files::ListedFile;
use crate::host::settings::ConfigState;
use crate::op::host::{CaKey, PemFiles};
use crate::op::{self, Observations};
use crate::procedures::certs::key_pair::{KeyPairState, classify_key_pair};
use crate::procedures::certs::steps::certificates_make::{NewKeyPair, list_cluster_names};
use crate::step::StepContext;
use crate::step::condition::Unmet;

/// The files that etcdops creates, each by the first flag that names it.
#[derive(Debug, Default)]
pub(crate) struct Files {
    pub(crate) bundles: BTreeMap<String, Bundle>,
    pub(crate) certificates: BTreeMap<String, Issuance>,
    /// The names under which clients can verify the other members, but not this one.
    pub(super) warnings: Vec<String>,
}

/// A file of trusted CAs.
#[derive(Debug, Serialize)]
pub(crate) struct Bundle {
    path: String,
    content: String,
}

/// The parameters of `certificates.make`.
#[derive(Debug, Serialize)]
pub(crate) struct Issuance {
    ca: String,
    pub(crate) ca_key: String,
    pub(crate) files: NewKeyPair,
}

/// A certificate that the settings name.
struct Needed {
    /// The first flag that names it.
    flag: String,
    /// With the names without which etcd cannot join.
    files: NewKeyPair,
    /// The names that only clients may need.
    inherited: InheritedNames,
}

impl Needed {
    /// The certificate to issue, with all its names.
    fn with_inherited_names(&self) -> NewKeyPair {
        let mut files = self.files.clone();
        files.names.extend(self.inherited.names.iter().filter(|name| !self.files.names.contains(name)).cloned());
        files
    }
}

/// A CA with the location of its key.
struct Issuer {
    /// Its certificate and those of the CAs above it.
    chain: String,
    key: String,
}

struct Planner<'a> {
    context: &'a StepContext<'a>,
    source: &'a Source<'a>,
    observations: &'a Observations,
    /// The files on the new host, once those of the backup are put back.
    own: &'a PemFiles,
    /// The content of the source's files, by flag.
    theirs: BTreeMap<&'a str, &'a str>,
    files: Files,
    /// Existing files that do not fit.
    conflicts: Vec<String>,
    /// The files that the operator must provide.
    missing: Vec<String>,
    /// Why a certificate cannot be issued.
    key_error: Option<String>,
}

impl Files {
    pub(super) fn plan(
        context: &StepContext<'_>,
        source: &Source<'_>,
        settings: &BTreeMap<String, String>,
        put_back: &[ListedFile],
        observations: &Observations,
    ) -> Result<Self, Obstacle> {
        let paths: Vec<(&String, &String)> = settings.iter().filter(|(flag, _)| flag.ends_with("-file")).collect();
        if paths.is_empty() {
            return Ok(Self::default());
        }

        let read = op::ReadCertificates { paths: paths.iter().map(|(_, path)| (*path).clone()).collect() };
        let own = observations.query_host(context.host_name(), read);
        let flags: Vec<&str> = paths.iter().map(|(flag, _)| flag.as_str()).collect();
        let mut all_needed = list_needed(context, settings);
        for needed in &mut all_needed {
            needed.inherited = find_inherited_names(context, source, &needed.flag, &flags, observations);
        }
        let theirs = read_source_files(source, &flags, observations)?;

        let mut own = own?.clone();
        for file in put_back {
            own.missing.retain(|path| *path != file.path);
            own.certificates.insert(file.path.clone(), file.certificates.clone());
        }

        let mut planner = Planner {
            context,
            source,
            observations,
            own: &own,
            theirs,
            files: Self::default(),
            conflicts: Vec::new(),
            missing: Vec::new(),
            key_error: None,
        };

        for needed in all_needed {
            planner.plan_certificate(needed);
        }
        for (flag, path) in paths {
            if CA_FILES.iter().any(|name| flag.ends_with(name)) {
                planner.plan_bundle(flag, path);
            } else if flag.ends_with("crl-file") && planner.own.get(path).is_none() {
                planner.require(format!("{path}: the revocation list of the members"));
            }
        }
        planner.finish()
    }
}

fn read_source_files<'a>(
    source: &Source<'a>,
    flags: &[&'a str],
    observations: &'a Observations,
) -> Result<BTreeMap<&'a str, &'a str>, Unmet> {
    if let Some(predecessor) = source.predecessor {
        let HostDescription { certificates, trusted, .. } = predecessor.description;
        let own = certificates.iter().map(|(flag, own)| (flag.as_str(), own.pem.as_str()));
        let trusted = trusted.iter().map(|(flag, trusted)| (flag.as_str(), trusted.pem.as_str()));
        return Ok(own.chain(trusted).filter(|(_, pem)| !decode_pem(pem).is_empty()).collect_map());
    }

    let (Some(host), Some(config)) = (source.hosts.first(), &source.config) else { return Ok(BTreeMap::new()) };
    read_files(host, config, flags, observations)
}

/// The certificates in the files that these flags name on a host.
fn read_files<'a>(
    host: &str,
    config: &ConfigState,
    flags: &[&'a str],
    observations: &'a Observations,
) -> Result<BTreeMap<&'a str, &'a str>, Unmet> {
    let named: Vec<(&str, &str)> = flags.iter().filter_map(|flag| Some((*flag, read_value(config, flag)?))).collect();
    let paths = named.iter().map(|(_, path)| (*path).to_owned()).collect();
    let found = observations.query_host(host, op::ReadCertificates { paths })?;

    let contents = named.into_iter().filter_map(|(flag, path)| Some((flag, found.get(path)?)));
    Ok(contents.filter(|(_, pem)| !decode_pem(pem).is_empty()).collect_map())
}

/// The names for the certificate of `flag`. All `flags` are read, so that each host is queried once.
fn find_inherited_names(
    context: &StepContext<'_>,
    source: &Source<'_>,
    flag: &str,
    flags: &[&str],
    observations: &Observations,
) -> InheritedNames {
    // The plan names a host whose files cannot be read, and the other hosts have the shared names too.
    let read = |host: &&str| {
        let service = observations.service(host).ok()?;
        let files = read_files(host, &service.config, flags, observations).ok()?;
        let certificate = Certificate::first_from_pem(files.get(flag)?)?;
        Some(MemberCertificate {
            names: certificate.names,
            host_names: list_host_names(context, host, &service.config),
            addresses: service.start_environment.addresses.clone(),
        })
    };
    let service = observations.service(context.host_name()).ok();
    let addresses = service.and_then(|service| service.start_environment.addresses.as_deref()).unwrap_or_default();

    let mut inherited = match source.described.filter(|_| source.predecessor.is_some()) {
        Some(described) => inherit_described_names(described.cluster, flag, context.host_name(), addresses),
        None => inherit_names(&source.hosts.iter().filter_map(read).collect::<Vec<_>>(), addresses),
    };
    inherited.names.extend(list_cluster_names(context));
    inherited
}

/// What the inventory and etcd's configuration call a host.
fn list_host_names(context: &StepContext<'_>, host: &str, config: &ConfigState) -> Vec<String> {
    let in_inventory = context.cluster.host(host).into_iter().flat_map(|host| [&host.peer_url, &host.client_url]);
    let advertised = read_value(config, "initial-advertise-peer-urls").unwrap_or_default().split(',');
    let urls = in_inventory.flatten().map(String::as_str).chain(advertised);

    let mut names: Vec<String> = urls.filter_map(|url| Some(parse_url(url)?.host)).collect();
    names.push(host.to_owned());
    names.extend(read_value(config, "name").map(str::to_owned));
    names
}

/// One entry for each certificate file, with the names that all its uses require.
fn list_needed(context: &StepContext<'_>, settings: &BTreeMap<String, String>) -> Vec<Needed> {
    let first_allowed = |flag: &str| settings.get(flag).and_then(|list| list.split(',').next()).map(str::to_owned);
    let mut all: IndexMap<&String, Needed> = IndexMap::new();
    for side in [Side::Peer, Side::Client] {
        for (cert_flag, key_flag) in KEY_PAIRS {
            let flag = side.flag(cert_flag);
            let (Some(cert), Some(key)) = (settings.get(&flag), settings.get(&side.flag(key_flag))) else { continue };
            let mut files = NewKeyPair { cert: cert.clone(), key: key.clone(), common_name: None, names: Vec::new() };
            if cert_flag == "cert-file" {
                files.names.extend(side.url(context).and_then(parse_url).map(|address| address.host));
            }
            if side == Side::Peer {
                files.names.extend(first_allowed("peer-cert-allowed-hostname"));
                files.common_name = first_allowed("peer-cert-allowed-cn");
            }

            if let Some(known) = all.get_mut(&cert) {
                files.names.retain(|name| !known.files.names.contains(name));
                known.files.names.extend(files.names);
            } else {
                all.insert(cert, Needed { flag, files, inherited: InheritedNames::default() });
            }
        }
    }
    all.into_values().collect()
}

impl Planner<'_> {
    fn require(&mut self, line: String) {
        if !self.missing.contains(&line) {
            self.missing.push(line);
        }
    }

    /// Plans a new key pair, or checks that etcd can join with the existing files.
    fn plan_certificate(&mut self, needed: Needed) {
        let NewKeyPair { cert, key, .. } = &needed.files;
        match classify_key_pair(self.own, cert, key) {
            KeyPairState::Complete { pem, certificate } => match self.find_fault(&needed, pem, &certificate) {
                Some(fault) => self.conflicts.push(format!("{cert} {fault}")),
                None => self.warn_of_missing_names(&needed, &certificate),
            },
            KeyPairState::Unusable { reason } => self.conflicts.push(reason),
            KeyPairState::KeyOnly => self.conflicts.push(format!("{key} exists without its certificate {cert}")),
            KeyPairState::Absent => match self.find_issuer(&needed.flag) {
                Ok(Issuer { chain, key }) => {
                    let files = needed.with_inherited_names();
                    self.warn_of_unknown_address(&needed);
                    self.files.certificates.insert(needed.flag, Issuance { ca: chain, ca_key: key, files });
                }
                Err(reason) => {
                    self.key_error.get_or_insert(reason);
                    self.require(format!("{cert}: {}", self.describe_certificate(&needed)));
                    self.require(format!("{key}: its private key"));
                }
            },
        }
    }

    /// An existing certificate is used even if it lacks a name, because no client may need that name.
    fn warn_of_missing_names(&mut self, needed: &Needed, certificate: &Certificate) {
        let is_local = |name: &str| name == "localhost" || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let mut missing: Vec<String> = needed.inherited.names.iter().cloned().collect();
        missing.retain(|name| !is_local(name) && !certificate.has_name(name));
        if missing.is_empty() {
            return;
        }

        self.files.warnings.push(format!(
            "{} on {} is not valid for {}. Connections under these names will fail.",
            needed.files.cert,
            self.context.host_name(),
            and_list(&missing)
        ));
    }

    fn warn_of_unknown_address(&mut self, needed: &Needed) {
        if needed.inherited.lacks_address && !needed.files.names.iter().any(|name| name.parse::<IpAddr>().is_ok()) {
            let host = self.context.host_name();
            self.files.warnings.push(format!(
                "The members' certificates have their IP addresses. That of {host} is unknown, and is left out."
            ));
        }
    }

    /// Why the members would reject a valid certificate: it lacks a required name, or they do not trust its CA.
    fn find_fault(&self, needed: &Needed, pem: &str, certificate: &Certificate) -> Option<String> {
        if let Some(name) = needed.files.names.iter().find(|name| !certificate.has_name(name)) {
            return Some(format!("is not valid for {name}"));
        }

        let is_comparable = needed.flag.starts_with("peer-") && !self.source.replaces_ca;
        let trusted = decode_pem(self.theirs.get("peer-trusted-ca-file").filter(|_| is_comparable)?);
        let is_trusted = trusted.iter().any(|ca| chains_to(pem, ca, &[]) || decode_pem(pem).contains(ca));
        (!is_trusted).then(|| format!("was issued by {}, which the members do not trust", certificate.issuer))
    }

    /// Finds the key of the CA that issued the source's certificate for this flag.
    fn find_issuer(&self, flag: &str) -> Result<Issuer, String> {
        let model = self.theirs.get(flag).copied().filter(|_| !self.source.replaces_ca);
        let mut known: Vec<_> = self.theirs.values().flat_map(|pem| decode_pem(pem)).collect();
        known.extend(self.source.described.iter().flat_map(|described| described.cluster.list_cas()));
        let leaf = model.and_then(|pem| decode_pem(pem).into_iter().next());
        let chain = leaf.map_or_default(|leaf| build_chain(&leaf, &known).split_off(1));

        // A CA that only the clients trust is not on the members.
        if chain.is_empty() {
            let found = self.observations.query_host(self.context.host_name(), op::FindLocalCa);
            let found = found.map_err(|error| error.message.clone())?;
            if model.is_some_and(|model| !decode_pem(&found.pem).iter().any(|ca| is_issued_by(model, ca))) {
                return Err(format!("{} belongs to another CA", found.key));
            }
            return Ok(Issuer { chain: found.pem.clone(), key: found.key.clone() });
        }

        // The search includes this machine, whichever host it begins on.
        let hosts =
            if self.source.hosts.is_empty() { vec![self.context.host_name()] } else { self.source.hosts.clone() };
        let find = op::FindCa(CaKey { key: None, certificate: Some(encode_pem(&chain)) });
        let results = self.observations.query_hosts(hosts, &find);

        let found = results.iter().find_map(|(_, found)| Some(found.ok()?.key.clone()));
        match found.or_else(|| self.find_saved_key(&chain)) {
            Some(key) => Ok(Issuer { chain: encode_pem(&chain), key }),
            None => {
                Err(results.iter().find_map(|(_, found)| found.err()).map_or_default(|error| error.message.clone()))
            }
        }
    }

    /// The location of a CA key in the host files of the backup.
    fn find_saved_key(&self, chain: &[CertificateDer<'static>]) -> Option<String> {
        let described = self.source.described?;
        let key = described.list_files()?.ca_keys.iter().find(|key| chain.contains(&key.ca))?;
        Some(key.locate_in(described.name()))
    }

    fn describe_certificate(&self, needed: &Needed) -> String {
        let mut parts = vec!["a server and client certificate".to_owned()];
        let names = needed.with_inherited_names().names;
        if !names.is_empty() {
            parts.push(format!("for {}", and_list(&names)));
        }
        parts.extend(needed.files.common_name.iter().map(|name| format!("with the common name {name}")));
        let model = self.theirs.get(needed.flag.as_str()).and_then(|pem| Certificate::first_from_pem(pem));
        parts.extend(model.map(|model| format!("from the CA {}", model.issuer)));
        parts.join(" ")
    }

    /// The CAs that the members trust for this flag. A CA that has only issued the certificates of clients stays trusted
    /// when that of the members is replaced.
    fn list_trusted_cas(&self, flag: &str) -> Option<String> {
        let theirs = self.theirs.get(flag).copied();
        let local = self.files.certificates.values().next().map(|issuance| issuance.ca.as_str());
        if self.source.config.is_none() {
            return local.map(str::to_owned);
        }
        let Some(described) = self.source.described.filter(|_| self.source.replaces_ca) else {
            return theirs.map(str::to_owned);
        };

        let known = described.cluster.list_cas();
        let issuers = described.cluster.list_issuers();
        let replaced: Vec<_> = issuers.iter().flat_map(|issuer| build_chain(issuer, &known)).collect();
        let mut kept = theirs.map_or_default(decode_pem);
        kept.retain(|ca| !replaced.contains(ca));
        Some(format!("{}{}", local?, encode_pem(&kept)))
    }

    fn plan_bundle(&mut self, flag: &str, path: &str) {
        let theirs = self.list_trusted_cas(flag);
        let theirs = theirs.as_deref();
        if let Some(own) = self.own.get(path) {
            let own = decode_pem(own);
            let fits = theirs.map_or(!own.is_empty(), |pem| decode_pem(pem).iter().all(|ca| own.contains(ca)));
            let conflict = format!("{path} lacks a CA that the members trust");
            if !fits && !self.conflicts.contains(&conflict) {
                self.conflicts.push(conflict);
            }
            return;
        }
        if self.files.bundles.values().any(|bundle| bundle.path == path) {
            return;
        }

        match theirs {
            Some(pem) => {
                let content = encode_pem(&decode_pem(pem));
                self.files.bundles.insert(flag.to_owned(), Bundle { path: path.to_owned(), content });
            }
            None => self.require(format!("{path}: the CA certificates that etcd trusts")),
        }
    }

    fn finish(self) -> Result<Files, Obstacle> {
        let host = self.context.host_name();
        if !self.conflicts.is_empty() {
            let detail = format!("on {host}, {}. etcdops overwrites no certificate or key", self.conflicts.join(". "));
            let hint = Hint::repair(format!("correct or remove these files on {host}")).and_run(same_command());
            return Err(refusal(detail, hint).into());
        }
        if self.missing.is_empty() {
            return Ok(self.files);
        }

        let provide = Hint::repair(format!("put these files on {host}")).and_run(same_command()) + ":";
        let provide = provide.line(self.missing.join("\n"));
        let Some(reason) = self.key_error else {
            return Err(refusal(format!("{host} lacks files that etcdops cannot create"), provide).into());
        };

        let detail = format!("cannot issue a certificate for {host}: {reason}");
        let name_key = Hint::repair("set `tls.ca_key` in the inventory to the CA's key, as FILE or HOST:FILE");
        if self.source.is_restore && self.source.hosts.is_empty() {
            let replace = Hint::when("if the CA key is lost", etcdops("recover").args(["--from-backup", "--new-ca"]));
            return Err(Obstacle::LostCaKey(refusal(detail, name_key.or(replace).or(provide))));
        }
        Err(refusal(detail, name_key.or(provide)).into())
    }
}
