//! The three possible results of a check.

use super::problem::Problem;

/// The result of a check. There is deliberately no conversion to `bool` or `Option`: a caller has to handle a check
/// that did not run.
#[must_use]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome<F = Problem> {
    Passed,
    Failed(F),
    NotChecked(Gap),
}

/// Why a check did not run. The text is a short phrase, such as `SSH timed out after 10s`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gap {
    /// The check runs only on request, such as the comparison of hashes.
    NotRequested(String),
    /// The operator or the setup rules the check out: `--no-ssh`, no inventory, or an old etcd version.
    Unavailable(String),
    /// The check was attempted and gave no result.
    Failed(String),
}

impl Gap {
    pub fn reason(&self) -> &str {
        let (Self::NotRequested(reason) | Self::Unavailable(reason) | Self::Failed(reason)) = self;
        reason
    }
}
