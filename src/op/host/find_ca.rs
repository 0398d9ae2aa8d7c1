//! Finds the certificate authority to which a key belongs.

use super::{HostQuery, Op};

#[derive(Clone, Debug, PartialEq)]
pub struct FindCa(pub CaKey);

impl Op for FindCa {
    fn description(&self) -> String {
        "find the CA key".to_owned()
    }
}

impl HostQuery for FindCa {
    type Response = CaState;
}

/// Finds the CA in the inventory's `tls.ca` whose key is available, whatever the host trusts.
#[derive(Clone, Debug, PartialEq)]
pub struct FindLocalCa;

impl Op for FindLocalCa {
    fn description(&self) -> String {
        "find the CA key".to_owned()
    }
}

impl HostQuery for FindLocalCa {
    type Response = CaState;
}

/// The location of a CA's private key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CaKey {
    /// A local path or `HOST:FILE`. If `None`, the key is `tls.ca_key` of the inventory, or is next to the host's
    /// trusted CA files or to `tls.ca`.
    pub key: Option<String>,
    /// The CA certificate as PEM, if the host does not trust it yet.
    pub certificate: Option<String>,
}

/// A certificate authority whose private key can be read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CaState {
    /// Its certificate, as PEM.
    pub pem: String,
    /// The location of its key, as a local path or `HOST:FILE`.
    pub key: String,
}
