//! Names the causes of slowness from the samples.
//!
//! One fault has many symptoms: a starved process has a slow fsync, and a slow disk delays heartbeats. So the rules run in a
//! fixed order, and each leaves out what an earlier finding explains. Figures that a busy machine raises for all members count
//! only in comparison with the other members.

mod clients;
mod disk;
mod maintenance;
mod network;
mod process;
#[cfg(test)]
mod tests;

use serde::Serialize;

use super::samples::{MemberSamples, Samples};
use crate::base::hint::{Hint, etcdops};
use crate::base::sort::StableSort;
use crate::cluster::metrics::WAL_FSYNC;

/// JSON output has these names in kebab case, so a released cause is never renamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    Maintenance,
    FileDescriptors,
    HeavyClient,
    SlowWatchers,
    CpuStarved,
    Paused,
    DiskHung,
    DiskSlow,
    LinkLossy,
    LinkSlow,
    LinkDown,
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub cause: Cause,
    /// The members that have the fault, by their position in the samples.
    pub members: Vec<usize>,
    /// One sentence with the member and the cause.
    pub summary: String,
    pub evidence: Vec<String>,
    /// The first aid, one step on each line.
    pub advice: Hint,
}

/// The samples, and what has been found in them so far.
struct Case<'a> {
    samples: &'a Samples,
    findings: Vec<Finding>,
}

/// The findings, with those of the leader first. Empty: nothing is wrong now.
pub fn judge(samples: &Samples) -> Vec<Finding> {
    let mut case = Case { samples, findings: Vec::new() };
    case.each(maintenance::running);
    case.each(clients::file_descriptors);
    case.each(clients::heavy);
    case.each(clients::slow_watchers);
    case.each(process::held_back);
    case.findings.extend(network::lossy(&case));
    case.each(disk::steadily_slow);
    case.each(process::stalling);
    case.each(disk::hung);
    case.each(disk::stalling);
    case.findings.extend(disk::all_slow(&case));
    case.each(network::isolated);
    case.findings.extend(network::disconnected(&case));
    case.findings.extend(network::distant(&case));
    case.findings.extend(network::slow_reads(&case));
    case.each(process::silent);
    case.findings.extend(network::no_quorum(&case));

    let transfer = case.transfer();
    let leader = case.leader();
    let mut findings = case.findings;
    findings.stable_sort_by_key(|finding| !leader.is_some_and(|leader| finding.members.contains(&leader)));
    if let (Some(first), Some(transfer)) = (findings.first_mut(), transfer) {
        first.advice = transfer.line(first.advice.clone());
    }
    findings
}

impl Finding {
    fn new(cause: Cause, member: usize, summary: String) -> Self {
        Self { cause, members: vec![member], summary, evidence: Vec::new(), advice: Hint::default() }
    }

    fn shown_by(mut self, evidence: impl IntoIterator<Item = String>) -> Self {
        self.evidence.extend(evidence);
        self
    }

    fn advise(mut self, step: impl Into<Hint>) -> Self {
        self.advice = self.advice.line(step);
        self
    }
}

impl<'a> Case<'a> {
    /// Applies a rule to every member. The rule sees only the findings of earlier rules.
    fn each(&mut self, rule: fn(&Case<'_>, usize) -> Option<Finding>) {
        let found: Vec<Finding> = self.all().filter_map(|index| rule(self, index)).collect();
        self.findings.extend(found);
    }

    fn all(&self) -> std::ops::Range<usize> {
        0..self.samples.members.len()
    }

    fn member(&self, index: usize) -> &'a MemberSamples {
        &self.samples.members[index]
    }

    fn name(&self, index: usize) -> &'a str {
        &self.member(index).name
    }

    fn leader(&self) -> Option<usize> {
        self.all().find(|index| self.samples.leader.is_some() && self.member(*index).id == self.samples.leader)
    }

    /// The lowest value of a figure among the other members.
    fn best_other(&self, index: usize, figure: impl Fn(&MemberSamples) -> Option<f64>) -> Option<f64> {
        self.all().filter(|other| *other != index).filter_map(|other| figure(self.member(other))).reduce(f64::min)
    }

    fn is_explained(&self, index: usize) -> bool {
        self.findings.iter().any(|finding| finding.members.contains(&index) && finding.cause != Cause::SlowWatchers)
    }

    fn has(&self, index: usize, causes: &[Cause]) -> bool {
        self.findings.iter().any(|finding| finding.members.contains(&index) && causes.contains(&finding.cause))
    }

    fn has_any(&self, causes: &[Cause]) -> bool {
        self.all().any(|index| self.has(index, causes))
    }

    /// `Writes are slow because the disk of the leader, etcd-1, is slow.` A follower delays only its own clients.
    fn because(&self, index: usize, subject: &str, predicate: &str) -> String {
        let name = self.name(index);
        if self.leader() == Some(index) {
            format!("Writes are slow because {subject}the leader, {name}, {predicate}.")
        } else {
            format!("Requests to {name} are slow because {subject}{name} {predicate}.")
        }
    }

    /// The advice to move leadership, if the fault is in the leader alone and a sound voter can take over.
    fn transfer(&self) -> Option<Hint> {
        use Cause::{CpuStarved, DiskHung, DiskSlow, LinkLossy, LinkSlow, Paused};
        let leader = self.leader()?;
        let is_local =
            |finding: &&Finding| [CpuStarved, Paused, DiskHung, DiskSlow, LinkLossy, LinkSlow].contains(&finding.cause);
        self.findings.iter().filter(is_local).find(|finding| finding.members.contains(&leader))?;
        let fsync = |member: &MemberSamples| member.mean_ms(WAL_FSYNC).unwrap_or(f64::MAX);
        let sound = self.all().filter(|index| !self.is_explained(*index)).map(|index| self.member(index));
        let voters = sound.filter(|member| !member.learner && member.responds());
        let best = voters.min_by(|one, other| fsync(one).total_cmp(&fsync(other)))?;
        Some(Hint::when("Move leadership to a member without this fault", etcdops("move-leader").args(&best.host)))
    }
}

/// `7%`.
fn percent(share: f64) -> String {
    format!("{:.0}%", share * 100.0)
}
