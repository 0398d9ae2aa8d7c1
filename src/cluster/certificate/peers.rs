//! Finds the hosts whose peer TLS files keep them apart from the other members, from the files alone.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::identity::KeyUsage;
use super::{Certificate, chains_to, decode_pem};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;

/// A file with certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PemText {
    pub path: String,
    pub pem: String,
}

/// How much speaks for a host's CA being that of the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    #[default]
    Unknown,
    HasData,
    Healthy,
}

/// The TLS files of one host. A file that is not set or could not be read is `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerFiles {
    pub host: String,
    pub standing: Standing,
    /// `peer-cert-file`.
    pub server: Option<PemText>,
    /// `peer-client-cert-file`, or else `peer-cert-file`.
    pub client: Option<PemText>,
    /// `peer-trusted-ca-file`.
    pub trusted: Option<PemText>,
    /// `trusted-ca-file`.
    pub trusted_for_clients: Option<PemText>,
    /// etcd generates its peer certificate, which no CA signs.
    pub is_automatic: bool,
}

/// What is wrong with the files of some hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OddFiles {
    pub hosts: Vec<String>,
    /// A clause that names the hosts.
    pub text: String,
    pub hint: Hint,
    /// The fault in two or three words.
    pub label: String,
    /// The certificates that the label applies to.
    pub fingerprints: Vec<String>,
    /// The repair only replaces a CA file, which etcd reads when it starts.
    pub needs_start: bool,
}

/// How a host differs from those that accept each other.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mismatch {
    Certificate,
    TrustedCas,
    Both,
}

impl PeerFiles {
    /// `file` returns the file of a setting, and `is_set` tells whether a setting is set.
    pub fn from_settings(host: &str, file: impl Fn(&str) -> Option<PemText>, is_set: impl Fn(&str) -> bool) -> Self {
        let client = if is_set("peer-client-cert-file") { "peer-client-cert-file" } else { "peer-cert-file" };
        Self {
            host: host.to_owned(),
            standing: Standing::Unknown,
            server: file("peer-cert-file"),
            client: file(client),
            trusted: file("peer-trusted-ca-file"),
            trusted_for_clients: file("trusted-ca-file"),
            is_automatic: is_set("peer-auto-tls") && !is_set("peer-cert-file"),
        }
    }

    /// Whether this host's CAs cover the peer certificates of `other`. `None`: it verifies none, or a file is unknown.
    pub fn trusts(&self, other: &Self) -> Option<bool> {
        let cas = decode_pem(&self.trusted.as_ref()?.pem);
        if other.is_automatic {
            return Some(false);
        }

        let is_covered = |file: &PemText| {
            let is_listed = decode_pem(&file.pem).first().is_some_and(|own| cas.contains(own));
            is_listed || cas.iter().any(|ca| chains_to(&file.pem, ca, &[]))
        };
        let (server, client) = (other.server.as_ref()?, other.client.as_ref()?);
        Some(is_covered(server) && (client == server || is_covered(client)))
    }

    /// Whether the CAs and key usages of both hosts are known to allow connections in both directions.
    pub fn is_compatible_with(&self, other: &Self) -> bool {
        let trusts = self.trusts(other) == Some(true) && other.trusts(self) == Some(true);
        trusts && self.list_missing_usages().is_empty() && other.list_missing_usages().is_empty()
    }

    /// The key usages that etcd needs and a file lacks.
    pub fn list_missing_usages(&self) -> Vec<(&PemText, KeyUsage)> {
        // Without a CA file, members do not ask each other for a certificate.
        let client = self.client.as_ref().filter(|_| self.trusted.is_some());

        let mut missing = Vec::new();
        for (file, usage) in [(self.server.as_ref(), KeyUsage::ServerAuth), (client, KeyUsage::ClientAuth)] {
            let Some(file) = file else { continue };
            let allowed = decode_pem(&file.pem).first().and_then(|own| KeyUsage::list_allowed(own));
            if allowed.is_some_and(|allowed| !allowed.contains(&usage)) {
                missing.push((file, usage));
            }
        }
        missing
    }
}

/// The faults in the files of members that talk to each other. A wrong CA comes first.
pub fn find_odd_files(hosts: &[PeerFiles]) -> Vec<OddFiles> {
    let mut found = find_other_cas(hosts);
    found.extend([KeyUsage::ServerAuth, KeyUsage::ClientAuth].into_iter().filter_map(|usage| find_lack(hosts, usage)));
    found
}

fn find_other_cas(hosts: &[PeerFiles]) -> Vec<OddFiles> {
    let usual = find_usual_hosts(hosts);
    if usual.is_empty() {
        return Vec::new();
    }

    let mut found = Vec::new();
    for mismatch in [Mismatch::Both, Mismatch::Certificate, Mismatch::TrustedCas] {
        let others = hosts.iter().filter(|files| usual.iter().all(|one| one.host != files.host));
        let odd: Vec<&PeerFiles> = others.filter(|files| find_mismatch(files, &usual) == Some(mismatch)).collect();
        if !odd.is_empty() {
            found.push(explain_mismatch(mismatch, &odd, &usual));
        }
    }
    found
}

/// The group of hosts that accept each other and have the best standing.
///
/// Each of them trusts its own certificate, which also shows that the signatures of their CA can be verified here.
fn find_usual_hosts(hosts: &[PeerFiles]) -> Vec<&PeerFiles> {
    let mut groups: Vec<Vec<&PeerFiles>> = Vec::new();
    for files in hosts.iter().filter(|files| files.trusts(files) == Some(true)) {
        let accepts = |other: &&PeerFiles| files.trusts(other) == Some(true) && other.trusts(files) == Some(true);
        match groups.iter_mut().find(|group| group.iter().all(accepts)) {
            Some(group) => group.push(files),
            None => groups.push(vec![files]),
        }
    }

    let rank = |group: &Vec<&PeerFiles>| {
        [Standing::Healthy, Standing::HasData, Standing::Unknown]
            .map(|least| group.iter().filter(|files| files.standing >= least).count())
    };
    groups.into_iter().max_by_key(rank).unwrap_or_default()
}

fn find_mismatch(files: &PeerFiles, usual: &[&PeerFiles]) -> Option<Mismatch> {
    let is_rejected = usual.iter().all(|other| other.trusts(files) == Some(false));
    let rejects = usual.iter().all(|other| files.trusts(other) == Some(false));
    match (is_rejected, rejects) {
        (true, true) => Some(Mismatch::Both),
        (true, false) => Some(Mismatch::Certificate),
        (false, true) => Some(Mismatch::TrustedCas),
        (false, false) => None,
    }
}

fn explain_mismatch(mismatch: Mismatch, odd: &[&PeerFiles], usual: &[&PeerFiles]) -> OddFiles {
    let hosts = list_hosts(odd);
    let names = and_list(&hosts);
    let others = and_list(&list_hosts(usual));
    let text = match mismatch {
        Mismatch::Both if hosts.len() == 1 => format!("{names} has another CA than {others}"),
        Mismatch::Both => format!("{names} have another CA than {others}"),
        Mismatch::Certificate => format!("the peer certificate of {names} is from another CA than on {others}"),
        Mismatch::TrustedCas => format!("the peer-trusted-ca-file of {names} lacks the CA of {others}"),
    };

    let model = usual[0];
    let mut fingerprints = Vec::new();
    if mismatch != Mismatch::TrustedCas {
        let own = odd.iter().flat_map(|files| [&files.server, &files.client]).flatten();
        fingerprints.extend(own.filter_map(fingerprint_leaf));
    }
    if mismatch != Mismatch::Certificate {
        let known = list_cas(model);
        fingerprints.extend(odd.iter().copied().flat_map(list_cas).filter(|ca| !known.contains(ca)));
    }

    let hint = advise_common_ca(mismatch, odd, model);
    let needs_start = mismatch == Mismatch::TrustedCas;
    OddFiles { hosts, text, hint, label: "another CA".to_owned(), fingerprints, needs_start }
}

fn advise_common_ca(mismatch: Mismatch, odd: &[&PeerFiles], model: &PeerFiles) -> Hint {
    let hosts = list_hosts(odd);
    let names = and_list(&hosts);
    let ca = model.trusted.as_ref().map_or_default(|file| format!("{}:{}", model.host, file.path));
    let own = list_paths(odd.iter().flat_map(|files| [&files.server, &files.client]).flatten());
    let own = if own.is_empty() { "peer-cert-file".to_owned() } else { own };

    let by_hand = Hint::repair(format!("On {names}, install a certificate from the CA in {ca} as {own}"));
    let renew = etcdops("certs renew").args(&hosts);
    // A renewal signs with a CA that the host trusts, and does not apply to auto-TLS.
    let can_renew = |files: &&PeerFiles| files.server.is_some() && files.trusts(files) == Some(false);
    match mismatch {
        Mismatch::Certificate if odd.iter().all(can_renew) => Hint::repair(renew).otherwise(without_ca_key(by_hand)),
        Mismatch::Certificate => by_hand,
        Mismatch::TrustedCas => Hint::repair(describe_ca_copy(odd, model, &ca)),
        Mismatch::Both => Hint::repair(describe_ca_copy(odd, model, &ca)).and_run(renew).or(without_ca_key(by_hand)),
    }
}

fn without_ca_key(repair: Hint) -> Hint {
    Hint::when("Without the CA key", repair)
}

/// Includes the CA file for clients if it has the same wrong CA.
fn describe_ca_copy(odd: &[&PeerFiles], model: &PeerFiles, ca: &str) -> String {
    let mut text = format!(
        "On {}, replace {} with {ca}",
        and_list(&list_hosts(odd)),
        list_paths(odd.iter().filter_map(|files| files.trusted.as_ref()))
    );

    let copies = odd.iter().filter_map(|files| {
        let (for_peers, for_clients) = (files.trusted.as_ref()?, files.trusted_for_clients.as_ref()?);
        (for_clients.pem == for_peers.pem && for_clients.path != for_peers.path).then_some(for_clients)
    });
    let copies = list_paths(copies);
    if let Some(original) = model.trusted_for_clients.as_ref().filter(|_| !copies.is_empty()) {
        text += &format!(", and {copies} with {}:{}", model.host, original.path);
    }
    text
}

fn find_lack(hosts: &[PeerFiles], usage: KeyUsage) -> Option<OddFiles> {
    let mut lacking = Vec::new();
    let mut files = Vec::new();
    for host in hosts {
        if let Some((file, _)) = host.list_missing_usages().into_iter().find(|(_, missing)| *missing == usage) {
            lacking.push(host.host.clone());
            files.push(file);
        }
    }

    let names = and_list(&lacking);
    let text = match lacking.len() {
        0 => return None,
        1 => format!("the peer certificate of {names} lacks {usage}"),
        _ => format!("the peer certificates of {names} lack {usage}"),
    };
    let by_hand = Hint::repair(format!("On {names}, reissue {} with {usage}", list_paths(files.iter().copied())));
    Some(OddFiles {
        text,
        hint: Hint::repair(etcdops("certs renew").args(&lacking)).otherwise(without_ca_key(by_hand)),
        label: format!("lacks {usage}"),
        fingerprints: files.into_iter().filter_map(fingerprint_leaf).collect(),
        hosts: lacking,
        needs_start: false,
    })
}

fn list_hosts(files: &[&PeerFiles]) -> Vec<String> {
    files.iter().map(|files| files.host.clone()).collect()
}

fn list_paths<'a>(files: impl Iterator<Item = &'a PemText>) -> String {
    let paths: BTreeSet<&String> = files.map(|file| &file.path).collect();
    and_list(&Vec::from_iter(paths))
}

fn list_cas(files: &PeerFiles) -> Vec<String> {
    let cas = files.trusted.iter().flat_map(|file| Certificate::all_from_pem(&file.pem));
    cas.map(|ca| ca.fingerprint).collect()
}

fn fingerprint_leaf(file: &PemText) -> Option<String> {
    Some(Certificate::first_from_pem(&file.pem)?.fingerprint)
}
