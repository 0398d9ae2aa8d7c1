//! The repairs of `health` that come before every recovery, although the members' data does not show their fault.

use super::verdict::Health;
use crate::base::hint::Hint;
use crate::findings::problem::Code;
use crate::findings::{CheckResult, Outcome};
use crate::procedures::recovery::planner::FirstRepair;

/// The step of the first problem, if it puts a change back, or repairs a link in a cluster that has quorum.
pub fn find_first_repair(health: &Health) -> Option<FirstRepair> {
    let first = health.alerting().next()?;
    let step: Vec<Hint> = first.hint.split_next_step().step.lines().collect();

    let put_backs = health.put_backs.iter().filter(|put_back| step.contains(&put_back.repair));
    let mut hosts: Vec<String> = put_backs.flat_map(|put_back| put_back.hosts.clone()).collect();
    hosts.sort_unstable();
    hosts.dedup();
    if !hosts.is_empty() {
        return Some(FirstRepair::of_problem(&hosts, first));
    }

    let is_link = matches!(first.code, Code::PeerLinkDown | Code::MemberIsolated | Code::PeerUrlWrong);
    if !is_link || health.may_need_recovery() {
        return None;
    }

    let has_first = |result: &&CheckResult| matches!(&result.outcome, Outcome::Failed(problem) if problem == first);
    let result = health.report.results.iter().find(has_first)?;
    Some(FirstRepair::of_problem(&result.hosts, first))
}
