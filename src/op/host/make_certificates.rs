//! Creates a private key and a certificate for an etcd that has none.

use super::Op;
use crate::base::duration::Span;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MakeCertificates {
    /// The CA's private key, as a local path, `HOST:FILE`, or `backup:NAME/ENTRY` for one in the host files of a backup.
    pub ca_key: String,
    /// The CA certificate and those of the CAs above it, as PEM.
    pub ca: String,
    pub cert_file: String,
    pub key_file: String,
    /// Also write the CA to [`Self::CA`], and replace an existing certificate.
    pub is_new_cluster: bool,
    pub common_name: String,
    /// DNS names and addresses that clients and peers use for etcd.
    pub names: Vec<String>,
    pub valid_for: Span,
}

impl MakeCertificates {
    /// The default paths of etcd's certificate, its private key and the CA certificate.
    pub const CERTIFICATE: &str = "/etc/etcd/pki/server.crt";
    pub const KEY: &str = "/etc/etcd/pki/server.key";
    pub const CA: &str = "/etc/etcd/pki/ca.crt";
}

impl Op for MakeCertificates {
    fn description(&self) -> String {
        "make certificates for etcd".to_owned()
    }
}
