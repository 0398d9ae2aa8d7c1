//! Finds the repair by hand that comes before every recovery, because it loses nothing.

use indexmap::IndexMap;

use super::next_step::{is_member_command, opens_menu, replace_commands};
use super::states::{MemberCondition, Process, Role, Service, Situation};
use super::{HostFault, Planner};
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::sort::StableSort;
use crate::findings::problem::{Code, Problem, Severity};
use crate::findings::{Outcome, Report};
use crate::step::explain::HOST;

/// What the operator repairs on hosts, and the command that follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FirstRepair {
    /// Empty: the fault is not on particular hosts.
    pub hosts: Vec<String>,
    causes: Vec<Cause>,
    pub hint: Hint,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Cause {
    /// A text that has this clause needs no `sentence`.
    clause: String,
    sentence: String,
}

impl FirstRepair {
    /// The repairs of these faults, each followed by `next`. Hosts with the same fault share its lines.
    pub(super) fn of_faults(faults: &[&HostFault], next: &Command) -> Self {
        let mut repair = Self { hosts: Vec::new(), causes: Vec::new(), hint: Hint::default() };

        for group in group_faults(faults) {
            let hosts: Vec<String> = group.iter().map(|fault| fault.host.clone()).collect();
            let merged = HostFault { host: and_list(&hosts), ..group[0].clone() };
            let sentence = format!("{}.", merged.summarize().trim_end_matches('.'));
            repair.causes.push(Cause { clause: merged.cause, sentence });

            // Only the last repair leads up to the command.
            let earlier: Hint = repair.hint.lines().filter_map(|line| drop_command(line, next)).collect();
            let own = replace_commands(&merged.repair.split_next_step().step, is_member_command, next);
            repair.hint = earlier.line(own.fill(HOST, &hosts));
            repair.hosts.extend(hosts);
        }
        repair
    }

    /// The hint of the problem, as a repair on these hosts.
    pub fn of_problem(hosts: &[String], problem: &Problem) -> Self {
        let cause = Cause { clause: problem.text.clone(), sentence: problem.text.clone() };
        Self { hosts: hosts.to_vec(), causes: vec![cause], hint: problem.hint.clone() }
    }

    /// The causes on one line, followed by the step.
    pub fn describe(&self) -> Hint {
        let sentences: Vec<&str> = self.causes.iter().map(|cause| cause.sentence.as_str()).collect();
        Hint::text(sentences.join(" ")).line(self.hint.split_next_step().step)
    }

    pub(super) fn is_named_in(&self, advice: Option<&Hint>) -> bool {
        let text = advice.map_or_default(Hint::to_string);
        self.causes.iter().all(|cause| text.contains(cause.clause.trim_end_matches('.')))
    }

    /// Makes this the advice of the problem.
    pub(super) fn apply_to(&self, problem: &mut Problem) {
        for Cause { clause, sentence } in &self.causes {
            if !problem.text.contains(clause.trim_end_matches('.')) {
                problem.text = format!("{} {sentence}", problem.text);
            }
        }
        problem.hint = self.hint.clone();
    }
}

/// Groups the faults that have the same cause and the same repair.
fn group_faults<'f>(faults: &[&'f HostFault]) -> Vec<Vec<&'f HostFault>> {
    let mut groups: IndexMap<(&str, &Hint), Vec<&HostFault>> = IndexMap::new();
    for &fault in faults {
        groups.entry((fault.cause.as_str(), &fault.repair)).or_default().push(fault);
    }
    groups.into_values().collect()
}

fn drop_command(line: Hint, command: &Command) -> Option<Hint> {
    if line.steps().all(|step| step != command) {
        return Some(line);
    }
    line.repair_before_command().filter(|repair| !repair.is_empty())
}

impl Planner<'_> {
    /// The repair that brings quorum or the cluster's data back.
    pub(super) fn find_first_repair(self, situation: &Situation, report: &Report) -> Option<FirstRepair> {
        if let Some(repair) = self.find_unmounted_data(situation) {
            return Some(repair);
        }
        if situation.service != Service::Down || self.check_service().is_err() {
            return None;
        }

        // A measured fault outranks what a check suggests, and that outranks a line in the log.
        let is_measured = situation.faults.iter().any(|fault| fault.is_certain() && !fault.repair.is_empty());
        match find_blocked_voters(situation) {
            Some(repair) if is_measured => Some(repair),
            logged => find_reported_repair(situation, report).or(logged),
        }
    }

    /// Members that start without their volumes form an empty cluster, which looks healthy or rolled back.
    pub(super) fn find_unmounted_data(self, situation: &Situation) -> Option<FirstRepair> {
        let mut unmounted = Vec::new();
        for host in situation.names(|member| member.role == Role::Voter) {
            let Some(service) = self.findings.services.get(&host) else { continue };
            if let Some(volume) = service.find_unmounted_volume() {
                unmounted.push((host, service, volume));
            }
        }

        let hosts: Vec<String> = unmounted.iter().map(|(host, ..)| host.clone()).collect();
        let others = situation.names(|member| member.can_start() && !hosts.contains(&member.name));
        if others.len() >= situation.quorum() && situation.service != Service::RolledBack {
            return None;
        }

        // If etcd runs on any of the hosts, the advice begins with its stop.
        let (_, service, volume) = unmounted.iter().max_by_key(|(_, service, _)| service.is_active())?;
        let names = and_list(&hosts);
        let sentence = format!("The data is probably on the unmounted volume. On {names}, {}.", volume.text());
        Some(FirstRepair {
            causes: vec![Cause { clause: "probably on the unmounted volume".to_owned(), sentence }],
            hint: Hint::repair(format!("On {names}: {}", service.advise_mount(volume))).then(etcdops("recover")),
            hosts,
        })
    }
}

/// Enough voters have their data, and a check has found what keeps them from a quorum.
fn find_reported_repair(situation: &Situation, report: &Report) -> Option<FirstRepair> {
    let intact = situation.names(|member| member.role == Role::Voter && member.is_intact());
    if intact.len() < situation.quorum() || !situation.can_start {
        return None;
    }

    let running = situation.names(|member| member.votes() && member.process == Process::Waits);
    let is_cause = |problem: &Problem| {
        let cuts_off_majority = problem.code == Code::PeerLinkDown && problem.severity == Severity::Critical;
        let quorum_runs = running.len() >= situation.quorum();
        problem.code == Code::QuorumLost || cuts_off_majority || quorum_runs && breaks_connections(problem.code)
    };

    report.results.iter().find_map(|result| {
        let Outcome::Failed(problem) = &result.outcome else { return None };
        if !is_cause(problem) || !has_repair(problem) {
            return None;
        }
        if running.len() >= situation.quorum() {
            return Some(FirstRepair::of_problem(&result.hosts, problem));
        }

        // The menu would ask for a repair again that only the log shows.
        let starts = |command: &Command| is_member_command(command) || opens_menu(command);
        let step = problem.hint.split_next_step().step;
        let hint = replace_commands(&step, starts, &etcdops("recover").arg("--start"));
        let down =
            situation.names(|member| member.votes() && matches!(member.process, Process::Stopped | Process::Crashes));
        let hosts = if result.hosts.is_empty() { &down } else { &result.hosts };
        Some(FirstRepair { hint, ..FirstRepair::of_problem(hosts, problem) })
    })
}

/// Whether the step of the problem is a repair by hand.
pub(super) fn has_repair(problem: &Problem) -> bool {
    problem.hint.split_next_step().step.has_repair()
}

/// Whether the problem can keep a member from its peers, whatever data it has.
pub(super) fn breaks_connections(code: Code) -> bool {
    matches!(
        code,
        Code::ClockBreaksTls
            | Code::PeerLinkDown
            | Code::PeerUrlWrong
            | Code::MemberIsolated
            | Code::TlsFailed
            | Code::CertificateExpired
            | Code::CertificateChainInvalid
    )
}

/// The faults of hosts that keep voters with data from a quorum.
fn find_blocked_voters(situation: &Situation) -> Option<FirstRepair> {
    let mut ready = 0;
    let mut blocked: Vec<&HostFault> = Vec::new();
    for member in situation.members.iter().filter(|member| member.role == Role::Voter) {
        match situation.find_repairable_fault(member) {
            Some(fault) if member.is_intact() || fault.hides_data => blocked.push(fault),
            None if member.can_start() || member.process == Process::Waits => ready += 1,
            _ => {}
        }
    }

    let missing = situation.quorum().saturating_sub(ready);
    let restores_quorum = blocked.len() >= missing;
    // A recovery would work around the host, although it may have the only or the newest data.
    let protects_data = ready == 0 || blocked.iter().any(|fault| fault.awaits_repair);
    if missing == 0 || blocked.is_empty() || !(restores_quorum || protects_data) {
        return None;
    }

    let mut groups = group_faults(&blocked);
    groups.stable_sort_by_key(|group| !group[0].is_certain());
    let mut needed = Vec::new();
    for group in groups {
        if needed.len() < missing {
            needed.extend(group);
        }
    }

    // The log has a fault until the next start, so the menu would ask for the repair again.
    let is_only_logged = needed.iter().any(|fault| !fault.is_certain());
    let next = if is_only_logged && restores_quorum { etcdops("recover").arg("--start") } else { etcdops("recover") };
    Some(FirstRepair::of_faults(&needed, &next))
}

impl Situation {
    /// The fault that keeps this member down, if its repair is known.
    pub(super) fn find_repairable_fault(&self, member: &MemberCondition) -> Option<&HostFault> {
        let fault = self.faults.iter().find(|fault| fault.host == member.name && !fault.repair.is_empty())?;
        let runs = matches!(member.process, Process::Serves | Process::Waits);
        (!runs || fault.awaits_repair).then_some(fault)
    }
}
