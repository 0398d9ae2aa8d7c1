//! Certificates on hosts: their present state, and how to renew them.

use serde::{Deserialize, Serialize};

use crate::base::duration::Span;
use crate::cluster::certificate::Certificate;

/// The certificates that etcd on a host is set to use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificatesSeen {
    /// The time of the host's clock, which decides for etcd whether they are valid.
    pub now: jiff::Timestamp,
    pub files: Vec<CertificateSeen>,
}

/// One file of certificates. If it contains several, the dates are those of the one that counts: the server's own, or a valid authority if
/// there is one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateSeen {
    /// The setting that names it.
    pub setting: String,
    pub path: String,
    pub not_before: jiff::Timestamp,
    pub not_after: jiff::Timestamp,
    /// Why it cannot be read.
    pub trouble: Option<String>,
    /// All certificates of the file, without any key.
    pub pem: String,
    /// The file of its private key.
    pub key: Option<String>,
}

/// The certificate that a port of etcd presents to a new connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShownSeen {
    /// The setting that names its file: `cert-file` or `peer-cert-file`.
    pub setting: String,
    pub url: String,
    /// SHA-256 of the certificate, 64 hex digits; `None` if nothing listens there.
    pub fingerprint: Option<String>,
    /// Why clients cannot use the port.
    pub trouble: Option<String>,
}

/// A certificate authority whose private key can be read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthoritySeen {
    /// Its certificate, as PEM.
    pub pem: String,
    /// The place of its key: a file of this machine, or `HOST:FILE`.
    pub key: String,
}

/// The key of an authority.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthorityKey {
    /// A file of this machine, or `HOST:FILE`; `None`: on the host, next to the authorities that etcd trusts.
    pub key: Option<String>,
    /// The authority's certificate as PEM, if the host does not trust it yet.
    pub certificate: Option<String>,
}

/// A certificate that is issued again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issue {
    pub authority: AuthorityKey,
    /// The old certificate, as PEM.
    pub old: String,
    pub valid_for: Span,
}

/// Certificates for an etcd that has none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Making {
    /// The private key of the authority: a file of this machine, or `HOST:FILE`.
    pub ca_key: String,
    /// The authority, as PEM.
    pub ca: String,
    /// DNS names and addresses that clients and peers use for etcd.
    pub names: Vec<String>,
    pub valid_for: Span,
}

impl Making {
    /// The destinations of etcd's certificate, its private key and the authority.
    pub const CERTIFICATE: &str = "/etc/etcd/pki/server.crt";
    pub const KEY: &str = "/etc/etcd/pki/server.key";
    pub const AUTHORITY: &str = "/etc/etcd/pki/ca.crt";
}

/// Files of certificates that are to be replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Renewal {
    pub files: Vec<Renewed>,
    pub by: Issuer,
    pub valid_for: Span,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Renewed {
    pub path: String,
    /// SHA-256 of the certificate that is replaced, 64 hex digits.
    pub fingerprint: String,
    /// The file of its private key.
    #[serde(default)]
    pub key: Option<String>,
    /// DNS names and addresses that the new one needs.
    #[serde(default)]
    pub names: Vec<String>,
}

/// The way to make new certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Issuer {
    Authority(AuthorityKey),
    /// A shell command on the host, which replaces the files.
    Command(String),
}

/// A message about the first port that clients cannot use, or that presents another certificate than that of its file.
pub fn certificate_mismatch(files: &[CertificateSeen], shown: &[ShownSeen]) -> Option<String> {
    shown.iter().find_map(|port| {
        let file = files.iter().find(|file| file.setting == port.setting)?;
        if let Some(trouble) = &port.trouble {
            return Some(format!("{}: {trouble}", port.url));
        }
        let fingerprint = port.fingerprint.as_ref()?;
        let own = Certificate::first(&file.pem)?.fingerprint;
        (*fingerprint != own).then(|| format!("{} shows another certificate than that of {}", port.url, file.path))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::hash::sha256_hex;

    #[test]
    fn every_port_must_show_the_certificate_of_its_file() {
        let made = rcgen::generate_simple_self_signed(["etcd-1".to_owned()]).unwrap().cert;
        let file = CertificateSeen {
            setting: "cert-file".to_owned(),
            path: "/server.crt".to_owned(),
            pem: made.pem(),
            ..CertificateSeen::default()
        };
        let port = |fingerprint: Option<String>, trouble: Option<&str>| ShownSeen {
            setting: "cert-file".to_owned(),
            url: "https://etcd-1:2379".to_owned(),
            fingerprint,
            trouble: trouble.map(str::to_owned),
        };
        let judged = |port| certificate_mismatch(std::slice::from_ref(&file), &[port]);
        assert_eq!(judged(port(Some(sha256_hex(made.der())), None)), None);
        assert_eq!(judged(port(None, None)), None, "etcd does not run");
        assert!(judged(port(Some("00".to_owned()), None)).unwrap().contains("another certificate"));
        assert!(judged(port(None, Some("refused"))).unwrap().contains("refused"));
    }
}
