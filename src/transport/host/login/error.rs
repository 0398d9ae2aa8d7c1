//! A failed login, and whether it may be repeated.

use super::Unanswered;
use crate::cluster::observed::Symptom;
use crate::op::{CallError, Fault};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::transport::host) enum Retry {
    /// No credential was rejected.
    Allowed,
    /// The operator can fix the cause outside this command, for example with a new certificate.
    WhileWatching,
    Never,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::transport::host) struct LoginError {
    pub(crate) fault: Fault,
    pub(crate) symptom: Option<Symptom>,
    pub(crate) message: String,
    pub(crate) retry: Retry,
}

impl LoginError {
    pub(crate) fn new(fault: Fault, message: impl Into<String>) -> Self {
        Self { fault, symptom: None, message: message.into(), retry: Retry::Allowed }
    }

    /// An SSH login that was rejected, or whose question was not answered.
    pub(crate) fn denied(message: impl Into<String>) -> Self {
        Self::new(Fault::Auth, message).with_symptom(Symptom::SshDenied).with_retry(Retry::Never)
    }

    /// An optional login that would have prompted.
    pub(crate) fn not_needed() -> Self {
        let error = Self::new(Fault::Unsupported, Unanswered::NOT_NEEDED);
        error.with_symptom(Symptom::LoginNotNeeded).with_retry(Retry::Never)
    }

    pub(crate) fn is_not_needed(&self) -> bool {
        self.symptom == Some(Symptom::LoginNotNeeded)
    }

    pub(crate) fn with_symptom(self, symptom: impl Into<Option<Symptom>>) -> Self {
        Self { symptom: symptom.into(), ..self }
    }

    pub(crate) fn with_retry(self, retry: Retry) -> Self {
        Self { retry, ..self }
    }

    /// The call was never sent, so it cannot have changed anything.
    pub(crate) fn into_call_error(self, operation: &str, host: &str) -> CallError {
        let error = CallError::new(self.fault, operation, host, self.message).with_symptom(self.symptom);
        CallError { maybe_done: false, ..error }
    }
}
