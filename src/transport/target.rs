//! The address that a URL leads to, and the error when no connection can be made.

use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::member::Id;
use crate::cluster::observed::Symptom;
use crate::op::{CallError, Fault};

/// Why there is no connection.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct DialError {
    pub fault: Fault,
    pub symptom: Option<Symptom>,
    pub message: String,
}

impl DialError {
    pub fn new(fault: Fault, message: impl Into<String>) -> Self {
        Self { fault, symptom: None, message: message.into() }
    }

    /// The connection leads to another member than the one that a call is meant for.
    pub fn wrong_member(expected: Id, found: Id) -> Self {
        Self::new(
            Fault::Connect,
            format!("member {found} responded instead of {expected}. The URL may be a load balancer"),
        )
    }

    #[must_use]
    pub fn with_symptom(self, symptom: impl Into<Option<Symptom>>) -> Self {
        Self { symptom: symptom.into(), ..self }
    }

    /// The error of the call that needed the connection.
    pub fn in_call(self, what: &str, place: &str) -> CallError {
        CallError::new(self.fault, what, place, self.message).with_symptom(self.symptom)
    }
}

/// Drops a final dot from the host name, because certificates have none.
pub fn parse_target(url: &str) -> Result<Address, DialError> {
    let invalid = |reason: &str| DialError::new(Fault::Refused, format!("`{url}` is not an endpoint: {reason}"));
    url::Url::parse(url).map_err(|error| invalid(&error.to_string()))?;
    let target = parse_url(url).ok_or_else(|| invalid("it must begin with http:// or https://"))?;
    Ok(Address { host: target.host.trim_end_matches('.').to_owned(), ..target })
}
