//! The results of all checks of one examination.

use super::problem::Problem;
use super::{Check, Links, Outcome};

/// One result of a check. A check has one result for each problem, and for each group of hosts with the same outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckResult {
    pub check: Check,
    /// The hosts that the result is about. Empty: the cluster as a whole.
    pub hosts: Vec<String>,
    pub outcome: Outcome,
}

impl CheckResult {
    pub fn of_cluster(check: Check, outcome: Outcome) -> Self {
        Self { check, hosts: Vec::new(), outcome }
    }

    pub fn of_host(check: Check, host: &str, outcome: Outcome) -> Self {
        Self { check, hosts: vec![host.to_owned()], outcome }
    }

    /// Whether the result is about this host, or about the whole cluster.
    pub fn concerns(&self, host: &str) -> bool {
        self.hosts.is_empty() || self.hosts.iter().any(|own| own == host)
    }
}

/// What `health` prints, and what guards the changes of every run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub results: Vec<CheckResult>,
    pub links: Links,
}

impl Report {
    /// The problems that the checks found.
    pub fn problems(&self) -> impl Iterator<Item = &Problem> {
        self.results.iter().filter_map(|result| match &result.outcome {
            Outcome::Failed(problem) => Some(problem),
            Outcome::Passed | Outcome::NotChecked(_) => None,
        })
    }
}
