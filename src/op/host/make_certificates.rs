//! Creates a private key and a certificate for an etcd that has none.

use super::Op;
use crate::base::duration::Span;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MakeCertificates {
    /// The private key of the authority: a file of this machine, or `HOST:FILE`.
    pub ca_key: String,
    /// The authority, as PEM.
    pub ca: String,
    /// DNS names and addresses that clients and peers use for etcd.
    pub names: Vec<String>,
    pub valid_for: Span,
}

impl MakeCertificates {
    /// The destinations of etcd's certificate, its private key and the authority.
    pub const CERTIFICATE: &str = "/etc/etcd/pki/server.crt";
    pub const KEY: &str = "/etc/etcd/pki/server.key";
    pub const AUTHORITY: &str = "/etc/etcd/pki/ca.crt";
}

impl Op for MakeCertificates {
    fn what(&self) -> String {
        "make certificates for etcd".to_owned()
    }
}
