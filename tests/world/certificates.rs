//! Simulates TLS certificates. A running etcd rereads its own certificates for each connection, but loads the trusted
//! CAs only when it starts.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use super::World;
use super::state::{SimHost, State, time_at};
use etcdops::cluster::certificate::{Certificate, CertificateAuthority, Terms, decode_pem, encode_pem};
use etcdops::host::settings::Setting;
use etcdops::op::host::{CaKey, CaState, CertificateState, FileState, Issuer, PemFiles, ServedCertificate};
use etcdops::op::{self, Fault};

/// etcd's own certificate, for clients and for peers.
const CERT_FILE: &str = "/etc/etcd/server.crt";
const CA_FILE: &str = "/etc/etcd/ca.crt";
const PKI_DIR: &str = "/etc/etcd/pki/";
const ENV_FILE: &str = "/etc/default/etcd";
/// The key of the first CA, as a runbook would name it.
const FIRST_KEY: &str = "first.key";

struct TestCa {
    name: &'static str,
    /// The private key, as PEM.
    key: String,
    pem: String,
}

/// The CA that all hosts trust at first, and the one that can replace it.
static CAS: LazyLock<[TestCa; 2]> = LazyLock::new(|| ["first", "second"].map(generate_ca));

fn generate_ca(name: &'static str) -> TestCa {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    // Plans name the key identifier of the signing CA, and they are recorded.
    params.key_identifier_method = rcgen::KeyIdMethod::PreSpecified(name.as_bytes().to_vec());
    let issued = KeyPair::generate().and_then(|key| CertifiedIssuer::self_signed(params, key));
    let issued = issued.expect("a CA for the simulation");
    TestCa { name, key: issued.key().serialize_pem(), pem: issued.pem() }
}

impl TestCa {
    fn ca(&self) -> Result<CertificateAuthority, String> {
        CertificateAuthority::from_key(self.key.as_bytes(), &decode_pem(&self.pem))
    }
}

fn first_issuer(text: &str) -> Option<String> {
    Certificate::first_from_pem(text).map(|certificate| certificate.issuer)
}

impl SimHost {
    fn file(&self, setting: &str) -> Option<&CertificateState> {
        self.certificates.iter().find(|file| file.setting == setting)
    }

    /// The CAs that etcd would trust if it started now. `None` without TLS.
    pub(super) fn configured_cas(&self) -> Option<Vec<String>> {
        let file = self.file("peer-trusted-ca-file")?;
        Some(Certificate::all_from_pem(&file.pem).into_iter().map(|one| one.subject).collect())
    }

    /// Loads the certificates that `certs enable` has configured.
    pub(super) fn load_certificate_files(&mut self, settings: &BTreeMap<String, Setting>) {
        if self.certificates.iter().any(|file| !file.path.starts_with(PKI_DIR)) {
            return;
        }
        for setting in ["peer-cert-file", "peer-trusted-ca-file", "cert-file", "trusted-ca-file"] {
            let Some(path) = settings.get(setting).map(|set| set.value.clone()) else { continue };
            let Some(content) = self.files.get(&path).map(|file| file.content.clone()) else { continue };
            if path.starts_with(PKI_DIR) && self.file(setting).is_none() {
                let file = CertificateState { setting: setting.to_owned(), path: path.clone(), ..Default::default() };
                self.certificates.push(file);
                self.update_certificate_file(&path, &content);
            }
        }
    }

    /// Updates the certificates that are read from `path`.
    pub(super) fn update_certificate_file(&mut self, path: &str, content: &str) {
        for file in self.certificates.iter_mut().filter(|file| file.path == path) {
            content.clone_into(&mut file.pem);
            if let Some(first) = Certificate::first_from_pem(content) {
                (file.not_before, file.not_after) = (first.not_before, first.not_after);
            }
        }
    }

    pub(super) fn served_certificates(&self) -> Vec<ServedCertificate> {
        let ports = [("cert-file", 2379), ("peer-cert-file", 2380)];
        let served = ports.into_iter().filter_map(|(setting, port)| {
            let file = self.file(setting)?;
            let certificate = Certificate::first_from_pem(&file.pem).filter(|_| self.process.is_some());
            Some(ServedCertificate {
                setting: setting.to_owned(),
                url: format!("https://{}:{port}", self.name),
                fingerprint: certificate.map(|certificate| certificate.fingerprint),
                fault: None,
            })
        });
        served.collect()
    }
}

/// Finds the CA by the path of its key.
pub(super) fn find_ca(wanted: &CaKey) -> Result<CaState, (Fault, String)> {
    let key = wanted.key.as_deref().unwrap_or(FIRST_KEY);
    let test_ca = CAS.iter().find(|test_ca| key == format!("{}.key", test_ca.name));
    let test_ca = test_ca.ok_or_else(|| (Fault::Missing, format!("{key}: No such file or directory")))?;
    if wanted.certificate.as_ref().is_some_and(|wanted| decode_pem(wanted) != decode_pem(&test_ca.pem)) {
        return Err((Fault::Refused, format!("{key}: it is not the key of the wanted authority")));
    }
    Ok(CaState { pem: test_ca.pem.clone(), key: key.to_owned() })
}

impl State {
    pub(super) fn renew_certificates(
        &mut self,
        host: usize,
        renewal: &op::RenewCertificates,
    ) -> Result<(), (Fault, String)> {
        let refuse = |reason: String| (Fault::Refused, reason);
        let found = match &renewal.issuer {
            Issuer::Ca(key) => find_ca(key)?.pem,
            // Every renewal command uses the first CA.
            Issuer::Command(_) => CAS[0].pem.clone(),
        };
        let test_ca = CAS.iter().find(|test_ca| test_ca.pem == found);
        let ca = test_ca.ok_or_else(|| refuse("no such authority".to_owned()))?.ca().map_err(refuse)?;

        let now = self.host_time(host);
        let target = &mut self.hosts[host];
        target.check_disk_space(CERT_FILE)?;
        for file in &renewal.files {
            let old = target.certificates.iter().find(|old| old.path == file.path);
            let old = old.map_or_default(|old| decode_pem(&old.pem));
            let Some(old) = old.first() else { continue };
            if Certificate::from_der(old).is_none_or(|read| read.fingerprint != file.fingerprint) {
                continue;
            }
            let terms = Terms { names: &file.names, now, valid_for: renewal.valid_for };
            let new = ca.renew(old, terms).map_err(refuse)?;
            target.update_certificate_file(&file.path, &encode_pem(&[new]));
        }

        self.check_peer_trust();
        Ok(())
    }

    /// Issues a certificate, and writes it to the paths in the request.
    pub(super) fn make_certificates(
        &mut self,
        host: usize,
        request: &op::MakeCertificates,
    ) -> Result<(), (Fault, String)> {
        let test_ca = CAS.iter().find(|test_ca| request.ca_key == format!("{}.key", test_ca.name));
        let test_ca =
            test_ca.ok_or_else(|| (Fault::Missing, format!("{}: No such file or directory", request.ca_key)))?;
        let terms = Terms { names: &request.names, now: self.host_time(host), valid_for: request.valid_for };

        let target = &mut self.hosts[host];
        let issued = test_ca.ca().and_then(|ca| ca.issue(&request.common_name, terms));
        let issued = issued.map_err(|reason| (Fault::Refused, reason))?;

        if !request.is_new_cluster {
            target.check_unchanged(&request.cert_file, Some(&FileState::Absent))?;
        }
        target.write_file(&request.key_file, &issued.key, Some("600"), None)?;
        target.write_file(&request.cert_file, &issued.certificate, None, None)?;
        if !request.is_new_cluster {
            return Ok(());
        }

        target.certificates = ["peer-cert-file", "peer-trusted-ca-file", "cert-file", "trusted-ca-file"]
            .map(|setting| CertificateState {
                setting: setting.to_owned(),
                path: if setting.ends_with("ca-file") {
                    op::MakeCertificates::CA
                } else {
                    op::MakeCertificates::CERTIFICATE
                }
                .to_owned(),
                ..CertificateState::default()
            })
            .into();
        target.update_certificate_file(op::MakeCertificates::CERTIFICATE, &issued.certificate);
        target.update_certificate_file(op::MakeCertificates::CA, &request.ca);
        Ok(())
    }

    pub(super) fn read_certificates(&self, host: usize, paths: &[String]) -> PemFiles {
        let mut found = PemFiles { now: self.host_time(host), ..PemFiles::default() };
        for path in paths {
            match self.hosts[host].files.get(path) {
                Some(file) => drop(found.certificates.insert(path.clone(), encode_pem(&decode_pem(&file.content)))),
                None => found.missing.push(path.clone()),
            }
        }
        found
    }

    /// Every running member must trust the certificate of every other one.
    pub(super) fn check_peer_trust(&mut self) {
        let running = || self.hosts.iter().filter(|host| host.process.is_some());
        let mut violations = Vec::new();
        for one in running() {
            let issuer = one.file("peer-cert-file").and_then(|file| first_issuer(&file.pem));
            let Some(issuer) = issuer else { continue };
            let distrusts = |other: &&SimHost| other.trusted.as_ref().is_some_and(|trusted| !trusted.contains(&issuer));
            violations.extend(
                running()
                    .find(distrusts)
                    .map(|other| format!("{} does not trust the certificate of {}", other.name, one.name)),
            );
        }

        for text in violations {
            self.record_violation(text);
        }
    }
}

impl World {
    /// Enables TLS on all hosts, with certificates from the first CA that expire after `days`.
    pub fn enable_tls(&self, days: i64) {
        let mut state = self.state();
        let ca = CAS[0].ca().expect("a CA for the simulation");
        let issue = |name: &str, until: i64| {
            let params = CertificateParams::new([name.to_owned()]);
            let old = params.and_then(|params| params.self_signed(&KeyPair::generate()?));
            let terms = Terms {
                names: &[],
                now: time_at(0, 0),
                valid_for: etcdops::base::duration::Span::seconds(until.unsigned_abs() * 86400),
            };
            let old = old.expect("a certificate for simulated worlds");
            encode_pem(&[ca.renew(old.der(), terms).expect("a certificate for simulated worlds")])
        };

        for host in &mut state.hosts {
            let file = |setting: &str, path: &str| CertificateState {
                setting: setting.to_owned(),
                path: path.to_owned(),
                ..CertificateState::default()
            };
            host.certificates = vec![
                file("peer-cert-file", CERT_FILE),
                file("peer-trusted-ca-file", CA_FILE),
                file("cert-file", CERT_FILE),
                file("trusted-ca-file", CA_FILE),
            ];

            let text = issue(&host.name, days);
            host.update_certificate_file(CERT_FILE, &text);
            host.update_certificate_file(CA_FILE, &CAS[0].pem);
            for (path, content) in [(CERT_FILE, &text), (CA_FILE, &CAS[0].pem)] {
                let entry = super::state::FileEntry::file(content, "etcd:etcd");
                host.files.insert(path.to_owned(), entry);
            }
            host.trusted = host.configured_cas();
        }
    }

    /// Gives a member a certificate of the first CA, and restarts it with HTTPS next to HTTP for clients.
    pub fn offer_tls(&self, host: &str) {
        self.with_host(host, |state, index| {
            let terms = Terms { names: &[host.to_owned()], now: time_at(0, 0), valid_for: "8760h".parse().unwrap() };
            let issued = CAS[0].ca().unwrap().issue(host, terms).unwrap();
            for (name, content) in
                [("ca.crt", &CAS[0].pem), ("server.crt", &issued.certificate), ("server.key", &issued.key)]
            {
                state.hosts[index].write_file(&format!("{PKI_DIR}{name}"), content, None, None).unwrap();
            }
        });

        let listeners = format!("LISTEN_CLIENT_URLS=\"http://{host}:2379");
        self.restart_with(host, |text| {
            let text = text.replace(&listeners, &format!("{listeners},https://{host}:2379"));
            format!(
                "{text}ETCD_CERT_FILE={PKI_DIR}server.crt\nETCD_KEY_FILE={PKI_DIR}server.key\n\
                 ETCD_PEER_CERT_FILE={PKI_DIR}server.crt\nETCD_PEER_KEY_FILE={PKI_DIR}server.key\n\
                 ETCD_PEER_TRUSTED_CA_FILE={PKI_DIR}ca.crt\nETCD_PEER_CLIENT_CERT_AUTH=true\n"
            )
        });
    }

    /// Changes the peer URL and the listener of a member to HTTPS.
    pub fn move_peer_to_tls(&self, host: &str) {
        let id = self.members().iter().find(|member| member.name == host).unwrap().id;
        self.with_host(host, |state, index| {
            state.member_update(index, id.0, &[format!("https://{host}:2380")]).unwrap()
        });
        self.restart_with(host, |text| text.replace("PEER_URLS=\"http:", "PEER_URLS=\"https:"));
    }

    fn restart_with(&self, host: &str, edit: impl FnOnce(&str) -> String) {
        self.write_file(host, ENV_FILE, &edit(&self.read_file(host, ENV_FILE).unwrap()));
        self.stop_etcd(host);
        self.start_etcd(host);
        self.advance(Duration::from_secs(30));
    }

    /// Reverts [`Self::enable_tls`] on one host.
    pub fn remove_certificates(&self, host: &str) {
        self.with_host(host, |state, index| {
            let host = &mut state.hosts[index];
            host.certificates.clear();
            host.trusted = None;
            host.files.retain(|path, _| path != CERT_FILE && path != CA_FILE);
        });
    }

    /// Makes etcd generate self-signed certificates on all hosts.
    pub fn enable_auto_tls(&self) {
        let mut state = self.state();
        for host in &mut state.hosts {
            let issued = rcgen::generate_simple_self_signed([host.name.clone()]);
            host.certificates = vec![CertificateState {
                setting: "peer-auto-tls".to_owned(),
                path: format!("{}/fixtures/peer/cert.pem", super::build::DATA_DIR),
                pem: issued.expect("a certificate for simulated worlds").cert.pem(),
                ..CertificateState::default()
            }];
        }
    }

    /// Makes all hosts also trust the second CA, as if etcd had been restarted with it.
    pub fn trust_next_ca(&self) {
        let mut state = self.state();
        for host in &mut state.hosts {
            let both = CAS.iter().map(|test_ca| test_ca.pem.as_str()).collect::<String>();
            host.update_certificate_file(CA_FILE, &both);
            let entry = super::state::FileEntry::file(&both, "etcd:etcd");
            host.files.insert(CA_FILE.to_owned(), entry);
            host.trusted = host.configured_cas();
        }
    }

    /// The certificate of the first CA, as PEM. Its key is `first.key`.
    pub fn first_ca() -> String {
        CAS[0].pem.clone()
    }

    /// The certificate of the second CA, as PEM.
    pub fn next_ca() -> String {
        CAS[1].pem.clone()
    }

    /// For each host, the issuer and expiry of its certificate, and the CAs that it trusts.
    pub fn certificates(&self) -> Vec<(String, jiff::Timestamp, Vec<String>)> {
        let state = self.state();
        let describe = |host: &SimHost| {
            let own = Certificate::first_from_pem(&host.file("cert-file")?.pem)?;
            Some((own.issuer, own.not_after, host.configured_cas()?))
        };
        state.hosts.iter().filter_map(describe).collect()
    }
}
