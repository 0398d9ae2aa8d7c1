//! Decides which of the host files in a backup a host gets back. Only missing files qualify.

use std::path::Path;

use super::Side;
use super::source::{CA_FILES, KEY_PAIRS, read_value};
use crate::cluster::certificate::{Certificate, decode_pem};
use crate::cluster::inventory::address::parse_url;
use crate::cluster::key_places::key_candidates;
use crate::etcd_files::host_files::{FileListing, ListedFile};
use crate::host::settings::ConfigState;
use crate::op::host::PemFiles;
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::Unmet;
use crate::step::described::{Described, Predecessor};

const REVOCATION_LISTS: [&str; 2] = ["peer-crl-file", "client-crl-file"];

/// A certificate and its key, as the settings name them.
struct KeyPair<'a> {
    cert: &'a str,
    key: &'a str,
    /// The name for which others verify the certificate.
    required_name: Option<String>,
}

/// The files that the predecessor's settings name, and that this host would use too.
#[derive(Default)]
struct NamedFiles<'a> {
    /// They are the same on all members.
    shared: Vec<&'a str>,
    pairs: Vec<KeyPair<'a>>,
    /// Where the CA keys may be.
    ca_keys: Vec<String>,
}

/// The missing directories, and then the missing files of the context's host.
pub(super) fn list_files_to_put_back<'a>(
    context: &StepContext<'_>,
    config: &ConfigState,
    described: Described<'a>,
    observations: &Observations,
) -> Result<Vec<&'a ListedFile>, Unmet> {
    if described.backup.manifest.attachments.files.is_none() {
        return Ok(Vec::new());
    }

    let host = context.host_name();
    let predecessor = described.find_predecessor(host);
    let mut named = NamedFiles { shared: predecessor.list_token_keys(), ..NamedFiles::default() };
    if !has_other_cas(context, described, observations) {
        named.add_tls_files(context, config, predecessor);
    }

    // A host that lacks nothing needs no private key. Its CA key may have been moved away on purpose.
    let own = observations.query_host(host, op::ReadCertificates { paths: named.list_paths() })?;
    if named.list_required_paths().all(|path| own.get(path).is_some()) {
        return Ok(Vec::new());
    }
    let Some(listing) = described.list_files() else { return Ok(Vec::new()) };

    let mut paths: Vec<&str> = named.shared.clone();
    for pair in named.pairs.iter().filter(|pair| pair.is_usable(host, own, listing, observations)) {
        paths.extend([pair.key, pair.cert]);
    }
    paths.extend(named.ca_keys.iter().map(String::as_str));

    let mut files: Vec<&ListedFile> = Vec::new();
    for path in paths.into_iter().filter(|path| own.get(path).is_none()) {
        if let Some(file) = listing.find(predecessor.name, path).filter(|file| file.sha256.is_some())
            && !files.contains(&file)
        {
            files.push(file);
        }
    }

    let mut all = list_missing_directories(host, &files, listing, observations)?;
    all.extend(files);
    Ok(all)
}

/// Whether `tls.ca` of the inventory is a CA that the backup does not know, and its key is available.
pub(super) fn has_new_local_ca(
    context: &StepContext<'_>,
    described: Described<'_>,
    observations: &Observations,
) -> bool {
    // The search fails if there is no such key.
    let local = observations.query_host(context.host_name(), op::FindLocalCa);
    local.is_ok_and(|local| has_unknown_ca(&local.pem, described))
}

/// Whether the cluster has got another CA since the backup. Nobody would accept the saved certificates.
fn has_other_cas(context: &StepContext<'_>, described: Described<'_>, observations: &Observations) -> bool {
    let alive = context.cluster.hosts.iter().filter(|host| !context.dead_hosts.contains(&host.name));
    let services = alive.filter_map(|host| observations.service(&host.name).ok());
    let mut trusted =
        services.flat_map(|service| service.describe_host(context.run.reference_time()).trusted.into_values());

    has_new_local_ca(context, described, observations) || trusted.any(|file| has_unknown_ca(&file.pem, described))
}

fn has_unknown_ca(pem: &str, described: Described<'_>) -> bool {
    let known = described.cluster.list_cas();
    decode_pem(pem).iter().any(|ca| !known.contains(ca))
}

impl<'a> NamedFiles<'a> {
    fn add_tls_files(&mut self, context: &StepContext<'_>, config: &ConfigState, predecessor: Predecessor<'a>) {
        // A file at another path than the host's own settings name would stay unused.
        let find_path = |flag: &str| {
            let path = predecessor.description.setting(flag)?;
            read_value(config, flag).is_none_or(|own| own == path).then_some(path)
        };
        // No host may get the keys of another.
        let is_same_host = predecessor.name == context.host_name();

        self.shared.extend(REVOCATION_LISTS.into_iter().filter_map(find_path));
        for side in [Side::Peer, Side::Client] {
            let ca_files: Vec<&str> = CA_FILES.into_iter().filter_map(|name| find_path(&side.flag(name))).collect();
            self.shared.extend(&ca_files);
            if !is_same_host {
                continue;
            }

            self.ca_keys.extend(key_candidates(ca_files.into_iter()));
            for (cert_flag, key_flag) in KEY_PAIRS {
                let Some((cert, key)) = find_path(&side.flag(cert_flag)).zip(find_path(&side.flag(key_flag))) else {
                    continue;
                };
                let address = side.url(context).and_then(parse_url).filter(|_| cert_flag == "cert-file");
                let address = address.filter(|address| address.is_https && !address.is_host_loopback());
                self.pairs.push(KeyPair { cert, key, required_name: address.map(|address| address.host) });
            }
        }

        let configured = context.cluster.tls.ca_key.as_deref().and_then(|key| key.split_once(':'));
        if let Some((_, path)) = configured.filter(|(host, _)| is_same_host && *host == predecessor.name) {
            self.ca_keys.push(path.to_owned());
        }
    }

    fn list_required_paths(&self) -> impl Iterator<Item = &'a str> {
        self.shared.iter().copied().chain(self.pairs.iter().flat_map(|pair| [pair.cert, pair.key]))
    }

    fn list_paths(&self) -> Vec<String> {
        self.list_required_paths().map(str::to_owned).chain(self.ca_keys.iter().cloned()).collect()
    }
}

impl KeyPair<'_> {
    /// Whether the saved pair is still valid for the host, and matches whichever half the host has.
    fn is_usable(&self, host: &str, own: &PemFiles, listing: &FileListing, observations: &Observations) -> bool {
        let Some((cert, key)) = listing.find(host, self.cert).zip(listing.find(host, self.key)) else { return false };
        let Some(certificate) = Certificate::first_from_pem(&cert.certificates) else { return false };

        let has_name = self.required_name.as_ref().is_none_or(|name| certificate.has_name(name));
        if certificate.validity_error(own.now).is_some() || !has_name {
            return false;
        }

        match (own.get(self.cert), own.get(self.key)) {
            (Some(pem), _) => decode_pem(pem) == decode_pem(&cert.certificates),
            // If the key cannot be compared, the check of the certificates refuses the plan.
            (None, Some(_)) => observations.stat(host, self.key).is_ok_and(|own| own.sha256 == key.sha256),
            (None, None) => true,
        }
    }
}

/// A directory may be all that protects a key, so it gets its saved owner and mode too. Parents come first.
fn list_missing_directories<'a>(
    host: &str,
    files: &[&'a ListedFile],
    listing: &'a FileListing,
    observations: &Observations,
) -> Result<Vec<&'a ListedFile>, Unmet> {
    let mut missing: Vec<&ListedFile> = Vec::new();
    for file in files {
        for directory in Path::new(&file.path).ancestors().skip(1).filter_map(Path::to_str) {
            let Some(saved) = listing.find(&file.host, directory).filter(|saved| saved.sha256.is_none()) else { break };
            if missing.contains(&saved) || observations.stat(host, directory)?.kind.is_some() {
                break;
            }
            missing.push(saved);
        }
    }

    missing.sort_by_key(|directory| &directory.path);
    Ok(missing)
}
