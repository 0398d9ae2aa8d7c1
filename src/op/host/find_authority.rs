//! Finds the certificate authority to which a key belongs.

use super::{Op, Query};

#[derive(Clone, Debug, PartialEq)]
pub struct FindAuthority(pub AuthorityKey);

impl Op for FindAuthority {
    fn what(&self) -> String {
        "look for the key of the certificate authority".to_owned()
    }
}

impl Query for FindAuthority {
    type Answer = AuthoritySeen;
}

/// The key of an authority.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthorityKey {
    /// A file of this machine, or `HOST:FILE`; `None`: on the host, next to the authorities that etcd trusts.
    pub key: Option<String>,
    /// The authority's certificate as PEM, if the host does not trust it yet.
    pub certificate: Option<String>,
}

/// A certificate authority whose private key can be read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthoritySeen {
    /// Its certificate, as PEM.
    pub pem: String,
    /// The place of its key: a file of this machine, or `HOST:FILE`.
    pub key: String,
}
