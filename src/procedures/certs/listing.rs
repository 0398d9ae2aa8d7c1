//! All certificates of a cluster: each once, with everything that uses it.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use crate::base::clock::{format_days_left, rfc3339};
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::sort::StableSort;
use crate::cluster::certificate::peers::{OddFiles, PeerFiles, find_odd_files};
use crate::cluster::certificate::{Certificate, build_chain, decode_pem};
use crate::findings::problem::{Code, Problem, warning};
use crate::op::CallError;
use crate::op::host::certificates::CLIENT_SETTING;
use crate::op::host::{CertificateState, CertificatesState};

/// The name of this machine in lists of hosts.
pub const HERE: &str = "this machine";

/// A certificate, and where it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundCertificate {
    pub certificate: Certificate,
    /// `server`, `peer`, `client`, `CA of peers` …
    pub uses: Vec<&'static str>,
    /// Whether the certificate appears only in CA bundles, or as the issuer of another.
    pub is_ca: bool,
    /// etcd generated it (auto-TLS).
    pub is_automatic: bool,
    /// By path: the hosts that have it there.
    pub places: BTreeMap<String, Vec<String>>,
}

/// The certificates on all hosts and on this machine.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Overview {
    /// The first to expire comes first.
    pub found: Vec<FoundCertificate>,
    /// Files that cannot be used, and hosts that could not be asked.
    pub faults: Vec<String>,
    /// One of the faults is a file that cannot be used.
    pub has_unusable: bool,
    /// The peer certificates and CAs that keep members apart.
    pub odd: Vec<OddFiles>,
}

pub fn replace_ca_command() -> Command {
    etcdops("certs replace-ca").arg("--ca").placeholder("NEW.crt").arg("--ca-key").placeholder("NEW.key")
}

fn used_as(setting: &str) -> &'static str {
    match setting {
        "cert-file" => "server",
        "peer-cert-file" => "peer",
        "client-cert-file" => "client of itself",
        "peer-client-cert-file" => "client of peers",
        "trusted-ca-file" => "CA of clients",
        "peer-trusted-ca-file" => "CA of peers",
        "auto-tls" => "server, made by etcd",
        "peer-auto-tls" => "peer, made by etcd",
        "cert" => "client",
        CLIENT_SETTING => "client on the host",
        _ => "CA of the client",
    }
}

impl FoundCertificate {
    fn hosts(&self) -> impl Iterator<Item = &String> {
        self.places.values().flatten()
    }

    fn is_on_a_host(&self) -> bool {
        self.hosts().any(|host| host != HERE)
    }

    /// Whether this machine has a file of its own, which a renewal on the hosts does not change.
    fn is_here(&self) -> bool {
        self.places.values().any(|hosts| hosts.iter().all(|host| host == HERE))
    }
}

impl Overview {
    /// Takes the certificates of each host, and those of this machine, whose settings are `cert` and `ca`.
    pub fn of(states: &[(String, Result<CertificatesState, CallError>)]) -> Self {
        let mut overview = Self::default();
        for (host, state) in states {
            match state {
                Ok(state) => {
                    for file in &state.files {
                        overview.add(host, file);
                    }
                    // A certificate that cannot be read at all is reported already.
                    for (cause, fix) in
                        state.unusable.iter().filter(|_| state.files.iter().all(|file| file.fault.is_none()))
                    {
                        overview.faults.push(format!("{host}: {cause}. On {host}: {fix}"));
                        overview.has_unusable = true;
                    }
                }
                Err(error) => overview.faults.push(format!("cannot check {host}: {}", error.message)),
            }
        }

        let read = states.iter().filter_map(|(host, state)| Some(state.as_ref().ok()?.to_peer_files(host)));
        let peers: Vec<PeerFiles> = read.filter(|files| files.server.is_some() || files.is_automatic).collect();
        if peers.len() > 1 {
            overview.odd = find_odd_files(&peers);
        }

        let end = |found: &FoundCertificate| (found.certificate.not_after, found.certificate.subject.clone());
        overview.found.stable_sort_by_key(end);
        overview
    }

    fn add(&mut self, host: &str, file: &CertificateState) {
        let CertificateState { setting, path, .. } = file;
        if let Some(fault) = &file.fault {
            self.faults.push(format!("{host}: {path}, its {setting}, {fault}"));
            self.has_unusable = true;
            return;
        }

        // In a server's file, the certificates after the first are its issuers.
        let is_bundle = setting.ends_with("ca-file") || setting == "ca";
        let mut listed = decode_pem(&file.pem);
        if !is_bundle && let Some(first) = listed.first() {
            listed = build_chain(first, &listed);
        }

        for (index, certificate) in listed.iter().filter_map(|der| Certificate::from_der(der)).enumerate() {
            let is_issuer = !is_bundle && index > 0;
            let known = self.found.iter().position(|found| found.certificate.fingerprint == certificate.fingerprint);
            let place = known.unwrap_or_else(|| {
                self.found.push(FoundCertificate {
                    certificate,
                    uses: Vec::new(),
                    is_ca: true,
                    is_automatic: setting.ends_with("auto-tls"),
                    places: BTreeMap::new(),
                });
                self.found.len() - 1
            });

            let found = &mut self.found[place];
            found.is_ca &= is_bundle || is_issuer;
            let usage = if is_issuer { "CA in a chain" } else { used_as(setting) };
            if !found.uses.contains(&usage) {
                found.uses.push(usage);
            }
            let hosts = found.places.entry(path.clone()).or_default();
            if !hosts.iter().any(|known| known == host) {
                hosts.push(host.to_owned());
            }
        }
    }

    /// Whether a host has the client certificate that kubeadm issues for the API server.
    pub fn is_of_kubeadm(&self) -> bool {
        self.found.iter().any(|found| {
            found.uses.contains(&used_as(CLIENT_SETTING)) && found.certificate.subject == "kube-apiserver-etcd-client"
        })
    }

    /// What is odd about a certificate, each in a few words.
    pub fn list_labels(&self, found: &FoundCertificate) -> Vec<&str> {
        let own = self.odd.iter().filter(|odd| odd.fingerprints.contains(&found.certificate.fingerprint));
        own.map(|odd| odd.label.as_str()).collect()
    }

    /// Whether a certificate expires soon, is odd or is unusable. Hosts that were not checked do not count.
    pub fn needs_care(&self, now: Timestamp, within: SignedDuration) -> bool {
        self.has_unusable || !self.odd.is_empty() || !self.due(now, within).is_empty()
    }

    /// One warning for each command that is needed.
    pub fn due(&self, now: Timestamp, within: SignedDuration) -> Vec<Problem> {
        let soon = now.saturating_add(within).unwrap_or(Timestamp::MAX);
        let ending = || self.found.iter().filter(|found| found.certificate.not_after <= soon);
        let names = |of: &[&FoundCertificate]| -> Vec<String> {
            // Every node has its own certificate with the name of the API server.
            let mut known = std::collections::BTreeSet::new();
            of.iter().map(|found| found.certificate.subject.clone()).filter(|name| known.insert(name.clone())).collect()
        };

        let early: Vec<&FoundCertificate> =
            self.found.iter().filter(|found| found.certificate.not_before > now).collect();
        let early = early.first().map(|first| {
            let valid_from = rfc3339(first.certificate.not_before);
            warning(
                Code::CertificateNotYetValid,
                format!("{}: not valid before {valid_from}; is a clock wrong?", names(&early).join(", ")),
                Hint::repair("set the clocks of this machine and the hosts to the correct time"),
            )
        });

        let ends = |of: Vec<&FoundCertificate>, hint: Command| {
            let first = of.first()?;
            let names = names(&of);
            let verb = match names.len() {
                _ if first.certificate.not_after < now => "expired",
                1 => "expires",
                _ => "expire",
            };
            let left = format_days_left(first.certificate.not_after, now);
            let text = format!("{}: {verb} {left} ({})", names.join(", "), rfc3339(first.certificate.not_after));
            let has_expired = first.certificate.not_after < now;
            Some(warning(if has_expired { Code::CertificateExpired } else { Code::CertificateExpiring }, text, hint))
        };

        let own: Vec<&FoundCertificate> = ending().filter(|found| !found.is_ca && found.is_on_a_host()).collect();
        let mut hosts: Vec<&str> = own.iter().flat_map(|found| found.hosts()).map(String::as_str).collect();
        hosts.retain(|host| *host != HERE);
        hosts.sort_unstable();
        hosts.dedup();
        let mut renew = etcdops("certs renew").args(hosts);
        // Renewing the other certificates too would need a CA key, which auto-TLS does not.
        if own.iter().all(|found| found.is_automatic) {
            renew = renew.arg("--within").arg(format!("{}d", within.as_hours() / 24 + 1));
        }

        let clients: Vec<&FoundCertificate> = ending().filter(|found| !found.is_ca && found.is_here()).collect();
        let cas: Vec<&FoundCertificate> = ending().filter(|found| found.is_ca).collect();
        let warnings = [
            early,
            ends(own, renew),
            ends(clients, etcdops("certs renew").arg("--client")),
            ends(cas, replace_ca_command()),
        ];
        warnings.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn made(name: &str, until: i32) -> String {
        let mut params = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        params.not_after = rcgen::date_time_ymd(until, 1, 1);
        params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem()
    }

    fn file(setting: &str, path: &str, pem: &str) -> CertificateState {
        CertificateState {
            setting: setting.to_owned(),
            path: path.to_owned(),
            pem: pem.to_owned(),
            ..CertificateState::default()
        }
    }

    #[test]
    fn each_certificate_is_listed_once_and_each_cure_is_named_once() {
        let (ca, one, two, client) = (made("ca", 2040), made("etcd-1", 2026), made("etcd-2", 2027), made("me", 2026));
        let host = |name: &str, own: &str| {
            let files = vec![
                file("peer-cert-file", "/server.crt", own),
                file("cert-file", "/server.crt", own),
                file("trusted-ca-file", "/ca.crt", &ca),
            ];
            let state = CertificatesState { files, ..CertificatesState::default() };
            (name.to_owned(), Ok(state))
        };
        let here = CertificatesState {
            files: vec![file("cert", "client.crt", &client), file("ca", "ca.crt", &ca)],
            ..CertificatesState::default()
        };
        let overview = Overview::of(&[host("etcd-2", &two), host("etcd-1", &one), (HERE.to_owned(), Ok(here))]);
        let rows: Vec<(&str, String)> =
            overview.found.iter().map(|found| (found.certificate.subject.as_str(), found.uses.join("+"))).collect();
        let expected = [
            ("etcd-1", "peer+server"),
            ("me", "client"),
            ("etcd-2", "peer+server"),
            ("ca", "CA of clients+CA of the client"),
        ];
        assert_eq!(rows, expected.map(|(name, uses)| (name, uses.to_owned())));
        assert_eq!(overview.found[3].places["/ca.crt"], ["etcd-2", "etcd-1"]);
        let now = "2025-12-20T00:00:00Z".parse().unwrap();
        let due = overview.due(now, SignedDuration::from_hours(24 * 30));
        let hints: Vec<String> = due.iter().map(|due| due.hint.to_string()).collect();
        assert_eq!(hints, ["etcdops certs renew etcd-1", "etcdops certs renew --client"]);
        assert_eq!(due[0].text, "etcd-1: expires in 12 days (2026-01-01T00:00:00Z)");
        assert!(overview.due(now, SignedDuration::from_hours(24)).is_empty());
        // The clock of this machine was set back, or that of the CA was ahead.
        let before = "1970-01-01T00:00:00Z".parse().unwrap();
        let early = overview.due(before, SignedDuration::ZERO);
        assert!(early[0].text.starts_with("etcd-1, me, etcd-2, ca: not valid before 1975-01-01"), "{early:?}");
        assert!(overview.needs_care(before, SignedDuration::ZERO));
    }

    #[test]
    fn a_client_certificate_is_renewed_on_its_host_and_separately_as_a_copy() {
        let pem = made("kube-apiserver-etcd-client", 2025);
        let hints = |own: &str| {
            let seen = |file| Ok(CertificatesState { files: vec![file], ..CertificatesState::default() });
            let overview = Overview::of(&[
                ("cp-1".to_owned(), seen(file(CLIENT_SETTING, "/pki/client.crt", &pem))),
                (HERE.to_owned(), seen(file("cert", own, &pem))),
            ]);
            let due = overview.due("2025-12-20T00:00:00Z".parse().unwrap(), SignedDuration::ZERO);
            assert!(overview.is_of_kubeadm() && due[0].text.starts_with("kube-apiserver-etcd-client: expired"));
            due.iter().map(|due| due.hint.to_string()).collect::<Vec<_>>()
        };
        assert_eq!(hints("/pki/client.crt"), ["etcdops certs renew cp-1"]);
        assert_eq!(hints("/home/copy.crt"), ["etcdops certs renew cp-1", "etcdops certs renew --client"]);
    }

    #[test]
    fn auto_tls_certificates_are_renewed_without_those_of_the_ca() {
        let files = vec![
            file("peer-auto-tls", "/data/fixtures/peer/cert.pem", &made("auto", 2025)),
            file("cert-file", "/server.crt", &made("etcd-1", 2040)),
        ];
        let overview =
            Overview::of(&[("etcd-1".to_owned(), Ok(CertificatesState { files, ..CertificatesState::default() }))]);
        let due = overview.due("2025-12-20T00:00:00Z".parse().unwrap(), SignedDuration::from_hours(24 * 30));
        assert_eq!(due[0].hint.to_string(), "etcdops certs renew etcd-1 --within 31d");
    }

    #[test]
    fn a_host_that_was_not_looked_at_is_named_and_no_reason_for_care() {
        let (now, month) = ("2025-12-20T00:00:00Z".parse().unwrap(), SignedDuration::from_hours(24 * 30));
        let seen = |file: CertificateState| {
            ("etcd-1".to_owned(), Ok(CertificatesState { files: vec![file], ..CertificatesState::default() }))
        };
        let down = || {
            let error = CallError::new(crate::op::Fault::Timeout, "look", "etcd-2", "no answer within 5 s");
            ("etcd-2".to_owned(), Err(error))
        };
        let long = Overview::of(&[seen(file("cert-file", "/server.crt", &made("etcd-1", 2040))), down()]);
        assert_eq!(long.faults, ["cannot check etcd-2: no answer within 5 s"]);
        assert!(!long.needs_care(now, month));
        let soon = Overview::of(&[seen(file("cert-file", "/server.crt", &made("etcd-1", 2026))), down()]);
        assert!(soon.needs_care(now, month));
        let gone =
            CertificateState { fault: Some("does not exist".to_owned()), ..file("cert-file", "/server.crt", "") };
        assert!(Overview::of(&[seen(gone)]).needs_care(now, month));
    }
}
