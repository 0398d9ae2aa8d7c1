//! Renews certificates, and restores the old ones if new connections fail verification.

use serde::{Deserialize, Serialize};

use super::{CaKey, Op};
use crate::base::duration::Span;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenewCertificates {
    pub files: Vec<Renewed>,
    pub issuer: Issuer,
    pub valid_for: Span,
}

impl Op for RenewCertificates {
    fn description(&self) -> String {
        "renew etcd's certificates".to_owned()
    }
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

/// How new certificates are issued.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Issuer {
    Ca(CaKey),
    /// A shell command on the host, which replaces the files.
    Command(String),
}
