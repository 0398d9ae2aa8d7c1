//! Reissues a certificate with a CA's key. Nothing changes on the host.

use super::{CaKey, CaState, HostQuery, Op};
use crate::base::duration::Span;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssueCertificate {
    pub ca: CaKey,
    /// The old certificate, as PEM.
    pub old: String,
    pub valid_for: Span,
}

impl Op for IssueCertificate {
    fn description(&self) -> String {
        "issue a certificate".to_owned()
    }
}

impl HostQuery for IssueCertificate {
    type Response = CaState;
}
