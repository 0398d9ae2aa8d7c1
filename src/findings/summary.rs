//! The verdict of all health checks, as a runbook sees it.

use super::problem::Problem;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthSummary {
    /// The verdict with which `etcdops health` exits 0.
    pub is_healthy: bool,
    /// A sentence with the verdict and the member counts.
    pub headline: String,
    /// The most severe first.
    pub problems: Vec<Problem>,
    /// The checks that were attempted and gave no result, each with its reason.
    pub failed_checks: Vec<String>,
}
