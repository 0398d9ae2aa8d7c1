//! The results of all checks of one examination.

use super::problem::Problem;
use super::{Check, Links, Outcome};
use crate::base::sort::StableSort;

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

    /// A problem, under the check that its code belongs to.
    pub fn failed(hosts: Vec<String>, problem: Problem) -> Self {
        Self { check: Check::of(problem.code), hosts, outcome: Outcome::Failed(problem) }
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
    /// Adds results. Problems stay sorted by severity, and hosts with the same outcome share one result.
    ///
    /// A check does not pass where it has another result, whichever of the two was added first.
    pub fn add(&mut self, results: impl IntoIterator<Item = CheckResult>) {
        for result in results {
            let is_same = |known: &&mut CheckResult| {
                (known.check, &known.outcome, known.hosts.is_empty())
                    == (result.check, &result.outcome, result.hosts.is_empty())
            };
            let Some(known) = self.results.iter_mut().find(is_same) else {
                self.results.push(result);
                continue;
            };
            for host in result.hosts {
                if !known.hosts.contains(&host) {
                    known.hosts.push(host);
                }
            }
        }
        self.drop_contradicted_passes();
        self.results.stable_sort_by_key(|result| match &result.outcome {
            Outcome::Failed(problem) => (None, Some(problem.severity)),
            Outcome::Passed | Outcome::NotChecked(_) => (Some(result.check), None),
        });
    }

    /// Adds a problem that causes others, so that it comes first among those of its severity.
    pub fn add_first(&mut self, result: CheckResult) {
        self.results.insert(0, result);
        self.add([]);
    }

    fn drop_contradicted_passes(&mut self) {
        let (passes, others): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.results).into_iter().partition(|result| result.outcome == Outcome::Passed);
        let remaining = |mut pass: CheckResult| {
            let against: Vec<&CheckResult> = others.iter().filter(|other| other.check == pass.check).collect();
            if pass.hosts.is_empty() {
                return against.is_empty().then_some(pass);
            }
            pass.hosts.retain(|host| !against.iter().any(|other| other.concerns(host)));
            (!pass.hosts.is_empty()).then_some(pass)
        };
        let passes: Vec<CheckResult> = passes.into_iter().filter_map(remaining).collect();
        self.results = [others, passes].concat();
    }

    /// The results of one check.
    pub fn of(&self, check: Check) -> impl Iterator<Item = &CheckResult> {
        self.results.iter().filter(move |result| result.check == check)
    }

    /// The problems that the checks found.
    pub fn problems(&self) -> impl Iterator<Item = &Problem> + Clone {
        self.results.iter().filter_map(|result| match &result.outcome {
            Outcome::Failed(problem) => Some(problem),
            Outcome::Passed | Outcome::NotChecked(_) => None,
        })
    }
}

/// A report of problems that are about the cluster as a whole.
impl FromIterator<Problem> for Report {
    fn from_iter<I: IntoIterator<Item = Problem>>(problems: I) -> Self {
        let results = problems.into_iter().map(|problem| CheckResult::failed(Vec::new(), problem));
        Self { results: results.collect(), links: Links::default() }
    }
}
