//! Certificates of a simulated cluster with TLS. A running etcd reads its own certificates for each connection, and the CAs that it
//! trusts only when it starts.

use std::sync::LazyLock;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use super::World;
use super::state::{SimHost, State, time_at};
use etcdops::cluster::certificate::{Certificate, CertificateAuthority, Terms, decode_pem, encode_pem};
use etcdops::op::host::{CaKey, CaState, CertificateState, FileState, Issuer, PemFiles, ServedCertificate};
use etcdops::op::{self, Fault};

/// etcd's own certificate, for clients and for peers.
const OWN: &str = "/etc/etcd/server.crt";
const TRUSTED: &str = "/etc/etcd/ca.crt";
/// The key of the first CA, as a runbook would name it.
const FIRST_KEY: &str = "first.key";

struct Known {
    name: &'static str,
    /// Its private key, and its certificate.
    key: String,
    pem: String,
}

/// Two CAs: one that everybody trusts, and one that may follow it.
static CAS: LazyLock<[Known; 2]> = LazyLock::new(|| ["first", "second"].map(known));

fn known(name: &'static str) -> Known {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    let made = KeyPair::generate().and_then(|key| CertifiedIssuer::self_signed(params, key));
    let made = made.expect("an authority for simulated worlds");
    Known { name, key: made.key().serialize_pem(), pem: made.pem() }
}

impl Known {
    fn ca(&self) -> Result<CertificateAuthority, String> {
        CertificateAuthority::of(self.key.as_bytes(), &decode_pem(&self.pem))
    }
}

fn first_name(text: &str) -> Option<String> {
    Certificate::first_from_pem(text).map(|certificate| certificate.issuer)
}

impl SimHost {
    fn file(&self, setting: &str) -> Option<&CertificateState> {
        self.certificates.iter().find(|file| file.setting == setting)
    }

    /// The CAs that etcd trusts when it starts now; `None`: it speaks no TLS.
    pub(super) fn trusts_at_start(&self) -> Option<Vec<String>> {
        let file = self.file("peer-trusted-ca-file")?;
        Some(Certificate::all_from_pem(&file.pem).into_iter().map(|one| one.subject).collect())
    }

    /// A file of certificates has other content.
    pub(super) fn certificates_written(&mut self, path: &str, content: &str) {
        for file in self.certificates.iter_mut().filter(|file| file.path == path) {
            content.clone_into(&mut file.pem);
            if let Some(first) = Certificate::first_from_pem(content) {
                (file.not_before, file.not_after) = (first.not_before, first.not_after);
            }
        }
    }

    pub(super) fn shown_certificates(&self) -> Vec<ServedCertificate> {
        let ports = [("cert-file", 2379), ("peer-cert-file", 2380)];
        let shown = ports.into_iter().filter_map(|(setting, port)| {
            let file = self.file(setting)?;
            let certificate = Certificate::first_from_pem(&file.pem).filter(|_| self.process.is_some());
            Some(ServedCertificate {
                setting: setting.to_owned(),
                url: format!("https://{}:{port}", self.name),
                fingerprint: certificate.map(|certificate| certificate.fingerprint),
                fault: None,
            })
        });
        shown.collect()
    }
}

/// The CA whose key is at this place.
pub(super) fn find_ca(wanted: &CaKey) -> Result<CaState, (Fault, String)> {
    let key = wanted.key.as_deref().unwrap_or(FIRST_KEY);
    let known = CAS.iter().find(|known| key == format!("{}.key", known.name));
    let known = known.ok_or_else(|| (Fault::Missing, format!("{key}: No such file or directory")))?;
    if wanted.certificate.as_ref().is_some_and(|wanted| decode_pem(wanted) != decode_pem(&known.pem)) {
        return Err((Fault::Refused, format!("{key}: it is not the key of the wanted authority")));
    }
    Ok(CaState { pem: known.pem.clone(), key: key.to_owned() })
}

impl State {
    pub(super) fn renew_certificates(
        &mut self,
        host: usize,
        renewal: &op::RenewCertificates,
    ) -> Result<(), (Fault, String)> {
        let wrong = |reason: String| (Fault::Refused, reason);
        let found = match &renewal.issuer {
            Issuer::Ca(key) => find_ca(key)?.pem,
            // Whatever the command is, it uses the first CA.
            Issuer::Command(_) => CAS[0].pem.clone(),
        };
        let known = CAS.iter().find(|known| known.pem == found);
        let ca = known.ok_or_else(|| wrong("no such authority".to_owned()))?.ca().map_err(wrong)?;
        let now = self.host_time(host);
        let target = &mut self.hosts[host];
        target.space_for(OWN)?;
        for file in &renewal.files {
            let old = target.certificates.iter().find(|old| old.path == file.path);
            let old = old.map(|old| decode_pem(&old.pem)).unwrap_or_default();
            let Some(old) = old.first() else { continue };
            if Certificate::from_der(old).is_none_or(|read| read.fingerprint != file.fingerprint) {
                continue;
            }
            let terms = Terms { names: &file.names, now, valid_for: renewal.valid_for };
            let new = ca.renew(old, terms).map_err(wrong)?;
            target.certificates_written(&file.path, &encode_pem(&[new]));
        }
        self.watch_trust();
        Ok(())
    }

    /// A certificate of the CA, where etcd's settings name it.
    pub(super) fn make_certificates(
        &mut self,
        host: usize,
        making: &op::MakeCertificates,
    ) -> Result<(), (Fault, String)> {
        let known = CAS.iter().find(|known| making.ca_key == format!("{}.key", known.name));
        let known = known.ok_or_else(|| (Fault::Missing, format!("{}: No such file or directory", making.ca_key)))?;
        let terms = Terms { names: &making.names, now: self.host_time(host), valid_for: making.valid_for };
        let target = &mut self.hosts[host];
        let made = known.ca().and_then(|ca| ca.issue(&making.common_name, terms));
        let made = made.map_err(|reason| (Fault::Refused, reason))?;
        if !making.is_new_cluster {
            target.as_it_was(&making.cert_file, Some(&FileState::Absent))?;
        }
        target.write_file(&making.key_file, &made.key, Some("600"), None)?;
        target.write_file(&making.cert_file, &made.certificate, None, None)?;
        if !making.is_new_cluster {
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
        target.certificates_written(op::MakeCertificates::CERTIFICATE, &made.certificate);
        target.certificates_written(op::MakeCertificates::CA, &making.ca);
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

    /// No running member may have a certificate that another one does not trust.
    pub(super) fn watch_trust(&mut self) {
        let running = || self.hosts.iter().filter(|host| host.process.is_some());
        let mut broken = Vec::new();
        for one in running() {
            let issuer = one.file("peer-cert-file").and_then(|file| first_name(&file.pem));
            let Some(issuer) = issuer else { continue };
            let distrusts = |other: &&SimHost| other.trusted.as_ref().is_some_and(|trusted| !trusted.contains(&issuer));
            broken.extend(
                running()
                    .find(distrusts)
                    .map(|other| format!("{} does not trust the certificate of {}", other.name, one.name)),
            );
        }
        for text in broken {
            self.violate(text);
        }
    }
}

impl World {
    /// All hosts speak TLS, with certificates of one CA that end after so many days.
    pub fn secure(&self, days: i64) {
        let mut state = self.state();
        let ca = CAS[0].ca().expect("an authority for simulated worlds");
        let made = |name: &str, until: i64| {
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
                file("peer-cert-file", OWN),
                file("peer-trusted-ca-file", TRUSTED),
                file("cert-file", OWN),
                file("trusted-ca-file", TRUSTED),
            ];
            let text = made(&host.name, days);
            host.certificates_written(OWN, &text);
            host.certificates_written(TRUSTED, &CAS[0].pem);
            for (path, content) in [(OWN, &text), (TRUSTED, &CAS[0].pem)] {
                let entry = super::state::FileEntry::file(content, "etcd:etcd");
                host.files.insert(path.to_owned(), entry);
            }
            host.trusted = host.trusts_at_start();
        }
    }

    /// Reverts `secure` on one host.
    pub fn remove_certificates(&self, host: &str) {
        self.touch(host, |state, place| {
            let host = &mut state.hosts[place];
            host.certificates.clear();
            host.trusted = None;
            host.files.retain(|path, _| path != OWN && path != TRUSTED);
        });
    }

    /// etcd makes its own certificates on all hosts.
    pub fn secure_automatically(&self) {
        let mut state = self.state();
        for host in &mut state.hosts {
            let made = rcgen::generate_simple_self_signed([host.name.clone()]);
            host.certificates = vec![CertificateState {
                setting: "peer-auto-tls".to_owned(),
                path: format!("{}/fixtures/peer/cert.pem", super::build::DATA_DIR),
                pem: made.expect("a certificate for simulated worlds").cert.pem(),
                ..CertificateState::default()
            }];
        }
    }

    /// All hosts trust the second CA too, and etcd has been restarted since.
    pub fn trust_next_ca(&self) {
        let mut state = self.state();
        for host in &mut state.hosts {
            let both = CAS.iter().map(|known| known.pem.as_str()).collect::<String>();
            host.certificates_written(TRUSTED, &both);
            let entry = super::state::FileEntry::file(&both, "etcd:etcd");
            host.files.insert(TRUSTED.to_owned(), entry);
            host.trusted = host.trusts_at_start();
        }
    }

    /// The certificate of the CA that everybody trusts, as PEM. Its key is `first.key`.
    pub fn first_ca() -> String {
        CAS[0].pem.clone()
    }

    /// The certificate of the CA that may follow the first one, as PEM.
    pub fn next_ca() -> String {
        CAS[1].pem.clone()
    }

    /// For each host: who issued its certificate, until when it is valid, and which CAs are trusted there.
    pub fn certificates(&self) -> Vec<(String, jiff::Timestamp, Vec<String>)> {
        let state = self.state();
        let of = |host: &SimHost| {
            let own = Certificate::first_from_pem(&host.file("cert-file")?.pem)?;
            Some((own.issuer, own.not_after, host.trusts_at_start()?))
        };
        state.hosts.iter().filter_map(of).collect()
    }
}
