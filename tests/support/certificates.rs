//! A CA for tests, which issues server and client certificates with any names and expiry dates.

use std::io::Write;
use std::path::{Path, PathBuf};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair, SanType};

/// Writes the certificates that it issues into a directory.
pub struct CertificateAuthority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    dir: PathBuf,
    /// The CA's own certificate.
    pub certificate: PathBuf,
}

impl CertificateAuthority {
    /// Writes the CA's certificate to `ca.pem`, and a client certificate for `root` next to it.
    pub fn new(dir: &Path, name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name = distinguished_name(name);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();

        let certificate = dir.join("ca.pem");
        write(&certificate, &issuer.pem());
        let ca = Self { issuer, dir: dir.to_owned(), certificate };
        ca.issue_as(dir, "client", &[], "root");
        ca
    }

    /// The client certificate and its key.
    pub fn client(&self) -> (PathBuf, PathBuf) {
        (self.dir.join("client.pem"), self.dir.join("client.key"))
    }

    /// Writes `FILE.pem` and `FILE.key` for these DNS names and IP addresses.
    pub fn issue(&self, dir: &Path, file: &str, names: &[&str]) {
        self.issue_as(dir, file, names, names.first().copied().unwrap_or("nobody"));
    }

    /// Like [`Self::issue`], with a given common name.
    pub fn issue_as(&self, dir: &Path, file: &str, names: &[&str], common_name: &str) {
        self.issue_until(dir, file, names, common_name, (2040, 1, 1));
    }

    /// Like [`Self::issue_as`], with an expiry date as year, month and day.
    pub fn issue_until(&self, dir: &Path, file: &str, names: &[&str], common_name: &str, until: (i32, u8, u8)) {
        let mut params = CertificateParams::default();
        params.distinguished_name = distinguished_name(common_name);
        params.not_before = rcgen::date_time_ymd(2020, 1, 1);
        params.not_after = rcgen::date_time_ymd(until.0, until.1, until.2);
        for name in names {
            params.subject_alt_names.push(match name.parse() {
                Ok(address) => SanType::IpAddress(address),
                Err(_) => SanType::DnsName((*name).try_into().unwrap()),
            });
        }

        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        write(&dir.join(format!("{file}.pem")), &certificate.pem());
        write(&dir.join(format!("{file}.key")), &key.serialize_pem());
    }
}

fn distinguished_name(name: &str) -> DistinguishedName {
    let mut distinguished = DistinguishedName::new();
    distinguished.push(DnType::CommonName, name);
    distinguished
}

fn write(path: &Path, text: &str) {
    std::fs::File::create(path).and_then(|mut file| file.write_all(text.as_bytes())).unwrap();
}
