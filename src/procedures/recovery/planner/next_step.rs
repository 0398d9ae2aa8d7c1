//! Chooses the next step for the problems of a cluster. `health` and `recover` both print it.
//!
//! A check names the cause of a problem, and its repair by hand. Only the planner has read the data, so it decides
//! which command follows, and which repair comes first.

use super::first_repair::{FirstRepair, breaks_connections, has_repair};
use super::sequence::is_lost;
use super::states::{Data, MemberCondition, Process, Reach, Role, Service, Situation};
use super::{Planner, Sequence, advice};
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::sort::StableSort;
use crate::cluster::observed::MemberState;
use crate::findings::problem::{Code, Problem, Severity};
use crate::findings::{CheckResult, Outcome, Report};
use crate::procedures::recovery::assess::Assessment;
use crate::step::membership::check_can_add;

/// What a problem is about, if the planner chooses its step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Quorum,
    Data,
    BrokenMember,
    /// A host of the inventory has no member.
    MissingMember,
}

impl Subject {
    fn of(problem: &Problem) -> Option<Self> {
        Some(match problem.code {
            _ if problem.severity == Severity::Notice => return None,
            Code::QuorumLost | Code::MajorityUnreachable | Code::ClusterUnreachable | Code::PeerAddressesChanged => {
                Self::Quorum
            }
            Code::RevisionDecreased
            | Code::ClusterIdChanged
            | Code::DataDiffers
            | Code::SplitBrain
            | Code::MembersLost
            | Code::MembersRemoved => Self::Data,
            Code::MemberUnreachable
            | Code::MemberUnhealthy
            | Code::MemberStopped
            | Code::MemberCannotStart
            | Code::MemberCrashLoop
            | Code::MemberDatabaseCorrupt
            | Code::MemberDataLost
            | Code::MemberRemoved
            | Code::MemberUnstarted => Self::BrokenMember,
            Code::StrayEndpoint => Self::MissingMember,
            _ => return None,
        })
    }
}

/// Whether the planner chooses the step for this problem. `is_short`: the cluster has fewer voters than the inventory.
pub fn needs_planner(problem: &Problem, is_short: bool) -> bool {
    Subject::of(problem).is_some_and(|subject| subject != Subject::MissingMember || is_short)
}

/// Leaves the choice of a command to `recover`, where the planner cannot run.
pub fn point_to_recover(problem: &mut Problem, is_short: bool) {
    let recover = etcdops("recover");
    match Subject::of(problem) {
        Some(Subject::BrokenMember) => problem.hint = replace_commands(&problem.hint, is_member_command, &recover),
        Some(Subject::MissingMember) if is_short => problem.hint = Hint::from(recover).or(problem.hint.clone()),
        _ => {}
    }
}

/// Whether the command presumes that it is known which member has which data.
pub(super) fn is_member_command(command: &Command) -> bool {
    command.name() == "start" || changes_members(command)
}

fn changes_members(command: &Command) -> bool {
    matches!(command.name(), "add-member" | "remove-member" | "replace-member")
}

pub(super) fn opens_menu(command: &Command) -> bool {
    command.name_and_args() == ["recover"]
}

/// The hint with `chosen` in place of the commands that `is_replaced` selects. Later lines could only repeat it.
pub(super) fn replace_commands(hint: &Hint, is_replaced: fn(&Command) -> bool, chosen: &Command) -> Hint {
    let mut lines = Vec::new();
    let mut has_chosen = false;
    for line in hint.lines() {
        let needs_choice = line.steps().any(is_replaced);
        if needs_choice && has_chosen {
            continue;
        }
        has_chosen |= needs_choice;
        lines.push(line.map(str::to_owned, |own| if is_replaced(own) { chosen.clone() } else { own.clone() }));
    }
    lines.into_iter().collect()
}

/// The problems whose step the planner chooses, each with its hosts.
fn list_planned(report: &mut Report) -> impl Iterator<Item = (Subject, &[String], &mut Problem)> {
    report.results.iter_mut().filter_map(|CheckResult { hosts, outcome, .. }| match outcome {
        Outcome::Failed(problem) => Some((Subject::of(problem)?, hosts.as_slice(), problem)),
        Outcome::Passed | Outcome::NotChecked(_) => None,
    })
}

impl Planner<'_> {
    /// Puts the planner's steps into the hints of the report. Returns the repair by hand that comes before every
    /// recovery, if there is one.
    pub fn choose_steps(self, report: &mut Report) -> Option<FirstRepair> {
        // The data that was read may be that of another etcd.
        if !self.findings.wrong_services.is_empty() {
            return None;
        }

        let assessment = self.assess();
        let situation = Situation::of(self, &assessment, &self.find_host_faults(), false);
        let repair = self.find_first_repair(&situation, report);
        if repair.is_none() && situation.service == Service::Up {
            let sequence = self.complete_best(&assessment, &situation, &[], None).ok()?;
            return MemberAdvisor { planner: self, situation: &situation, sequence: &sequence }.choose_steps(report);
        }
        if repair.is_none() && self.check_service().is_err() {
            return None;
        }

        // A member that starts or joins now could lose the only copy of the newest data.
        for (_, _, problem) in list_planned(report) {
            problem.hint = replace_commands(&problem.hint, is_member_command, &etcdops("recover"));
        }

        if let Some((_, _, first)) = list_planned(report).next() {
            match &repair {
                Some(repair) => repair.apply_to(first),
                None => self.advise_on_quorum(&assessment, first),
            }
        }
        repair
    }

    /// Hosts that may only be powered off come before the menu.
    fn advise_on_quorum(self, assessment: &Assessment<'_>, problem: &mut Problem) {
        let members = self.findings.known(self.record).members;
        if problem.code == Code::QuorumLost
            && problem.hint.first_step().is_some_and(opens_menu)
            && let Some(power_on) = advice::advise_power_on(assessment, self.cluster, &members)
        {
            problem.hint = Hint::repair(power_on).line(Hint::when("Otherwise", etcdops("recover")));
        }
    }
}

/// Divides the full recovery of a cluster with quorum into one step for each problem.
struct MemberAdvisor<'a> {
    planner: Planner<'a>,
    situation: &'a Situation,
    sequence: &'a Sequence,
}

impl MemberAdvisor<'_> {
    fn choose_steps(&self, report: &mut Report) -> Option<FirstRepair> {
        let as_checked = report.clone();
        let mut repairs = Vec::new();

        for (subject, hosts, problem) in list_planned(report) {
            let mut repair = None;
            match subject {
                _ if !self.sequence.fence_first.is_empty() => {
                    problem.hint = replace_commands(&problem.hint, is_member_command, &self.full_recovery());
                }
                Subject::BrokenMember => repair = self.advise_on_broken(hosts, problem, &as_checked),
                Subject::MissingMember => self.advise_on_missing(hosts, problem),
                Subject::Quorum | Subject::Data => {}
            }
            repairs.push(repair);
        }
        repairs.into_iter().next().flatten()
    }

    fn full_recovery(&self) -> Command {
        self.planner.goal.to_command()
    }

    /// `hosts`: those of the problem. It has the endpoint of a member without a host.
    fn find_members(&self, hosts: &[String]) -> Vec<&MemberCondition> {
        let rows = &self.planner.findings.evidence.observed.members;
        let unplaced = rows.iter().filter(|row| row.host.is_none() && hosts.contains(&row.endpoint));
        let ids: Vec<String> = unplaced.filter_map(|row| Some(row.id()?.to_string())).collect();

        let members = self.situation.members.iter();
        let mut found: Vec<_> =
            members.filter(|member| hosts.iter().chain(&ids).any(|name| *name == member.name)).collect();
        found.stable_sort_by_key(|member| member.name.clone());
        found
    }

    fn advise_on_broken(&self, hosts: &[String], problem: &mut Problem, report: &Report) -> Option<FirstRepair> {
        let members = self.find_members(hosts);
        if members.is_empty() {
            return None;
        }
        if members.iter().all(|member| member.reach == Reach::Unreachable) {
            problem.hint = replace_commands(&problem.hint, opens_menu, &self.choose_for_dead_hosts());
            return None;
        }

        let command = self.choose_command(&members);
        if let Some(repair) = self.find_repair(&members, command.as_ref(), problem, report) {
            repair.apply_to(problem);
            return Some(repair);
        }

        let Some(command) = command else {
            let is_unmanaged = members.iter().all(|member| member.reach == Reach::Unmanaged);
            if is_unmanaged && problem.hint.first_step().is_some_and(opens_menu) {
                let access = format!("etcdops cannot control etcd on {}. To see why", and_list(hosts));
                problem.hint = Hint::when(access, etcdops("config check"));
            }
            return None;
        };

        // The repair may bring the data back, as with a deleted link, so nothing is replaced before it.
        if has_repair(problem) && members.iter().all(|member| member.role == Role::Voter && member.data == Data::Absent)
        {
            return Some(FirstRepair::of_problem(hosts, problem));
        }

        let is_start = command.name() == "start";
        // etcd's own rejection of the data outranks files that look intact.
        if is_start && matches!(problem.code, Code::MemberDataLost | Code::MemberDatabaseCorrupt | Code::MemberRemoved)
        {
            return None;
        }

        let knows_no_cause = matches!(problem.code, Code::MemberStopped | Code::MemberCrashLoop);
        if !is_start && knows_no_cause && members.iter().all(|member| member.role == Role::Voter) {
            problem.text = format!("{} {}", problem.text, describe_lost_data(&members));
            problem.hint = command.clone().into();
        } else if problem.hint.steps().next() != Some(&command) {
            let is_open = |own: &Command| is_member_command(own) || opens_menu(own);
            problem.hint = replace_commands(&problem.hint, is_open, &command);
        }

        let faults: Option<Vec<_>> =
            members.iter().map(|member| self.situation.find_repairable_fault(member)).collect();
        Some(FirstRepair::of_faults(&faults?, &command))
    }

    /// A measured fault that the problem does not name, and that would make the command fail.
    fn find_repair(
        &self,
        members: &[&MemberCondition],
        command: Option<&Command>,
        problem: &Problem,
        report: &Report,
    ) -> Option<FirstRepair> {
        let faults = members.iter().filter_map(|member| self.situation.find_repairable_fault(member));
        let unnamed: Vec<_> =
            faults.filter(|fault| fault.is_certain() && !problem.text.contains(&fault.cause)).collect();
        if let Some(command) = command
            && !unnamed.is_empty()
        {
            return Some(FirstRepair::of_faults(&unnamed, command));
        }
        if has_repair(problem) {
            return None;
        }

        report.results.iter().find_map(|result| {
            let Outcome::Failed(cause) = &result.outcome else { return None };
            let is_on_hosts = members.iter().all(|member| result.hosts.contains(&member.name));
            let explains = is_on_hosts && breaks_connections(cause.code) && has_repair(cause);
            explains.then(|| FirstRepair::of_problem(&result.hosts, cause))
        })
    }

    /// `None`: no command helps before the cause is found.
    fn choose_command(&self, members: &[&MemberCondition]) -> Option<Command> {
        if members.iter().all(|member| self.needs_start(member)) {
            return Some(etcdops("start").args(members.iter().map(|member| &member.name)));
        }

        let needs_new_member = |member: &&MemberCondition| match member.reach {
            Reach::Faulty => !self.needs_start(member),
            // An unhealthy learner may only be catching up.
            _ => is_lost(member) && !(member.role == Role::Learner && member.is_intact()),
        };
        if !members.iter().any(needs_new_member) {
            return None;
        }

        let Sequence { start, remove, join, .. } = self.sequence;
        let [member] = members else { return Some(self.full_recovery()) };
        let has_other_work = !start.is_empty() || remove.iter().any(|name| *name != member.name);
        let has_no_host = member.reach == Reach::Unmanaged;
        Some(if has_other_work || has_no_host && !join.is_empty() || self.has_wrong_peer_url(member) {
            self.full_recovery()
        } else if member.role == Role::Unstarted && !has_no_host {
            // It finds the member in the list, and also lifts the fence of a host that was once removed.
            etcdops("add-member").arg(&member.name)
        } else if has_no_host || !self.can_replace(member) {
            etcdops("remove-member").arg(&member.name)
        } else {
            etcdops("replace-member").arg(&member.name)
        })
    }

    /// Whether a member that has never started was added with another URL than its host's. It must be removed first.
    fn has_wrong_peer_url(&self, member: &MemberCondition) -> bool {
        let row = self.planner.findings.evidence.observed.on_host(&member.name);
        let listed = row.and_then(|row| row.member.as_ref()).filter(|listed| !listed.has_started());
        let Some((listed, host)) = listed.zip(self.planner.cluster.host(&member.name)) else { return false };

        let is_listed = |url: &String| listed.peer_urls.contains(url);
        host.client_url.as_ref().is_some_and(is_listed) || host.peer_url.as_ref().is_some_and(|url| !is_listed(url))
    }

    /// Whether the member is down, and has its data once its host is repaired.
    fn needs_start(&self, member: &MemberCondition) -> bool {
        let is_hidden = self.situation.find_repairable_fault(member).is_some_and(|fault| fault.hides_data);
        let is_down = matches!(member.process, Process::Stopped | Process::Crashes);
        is_down && (member.is_intact() && member.is_managed() || is_hidden)
    }

    /// Whether etcd accepts a new member once this one is removed. Older versions refuse while another voter is down.
    fn can_replace(&self, member: &MemberCondition) -> bool {
        let observed = &self.planner.findings.evidence.observed;
        let id = observed.on_host(&member.name).and_then(MemberState::id);
        let mut rest = observed.model();
        rest.members.retain(|other| other.id != id);
        check_can_add(&rest).is_ok()
    }

    /// The command for the case that the unreachable hosts never come back.
    fn choose_for_dead_hosts(&self) -> Command {
        let hosts = self.situation.names(|member| member.reach == Reach::Unreachable);
        let goal = self.planner.goal.with_dead(&hosts);
        let planned = Planner { goal: &goal, ..self.planner }.plan_full();
        let ([host], Ok(sequence)) = (hosts.as_slice(), planned) else { return goal.to_command() };

        let is_only_work = sequence.start.is_empty() && sequence.remove.iter().all(|name| name == host);
        match sequence.join.as_slice() {
            [] if is_only_work => etcdops("remove-member").args([host, "--dead", host]),
            [spare] if is_only_work => etcdops("replace-member").args([host, "--host", spare, "--dead", host]),
            _ => goal.to_command(),
        }
    }

    /// The goal is the cluster in the inventory, so an edit of the inventory is only the alternative.
    fn advise_on_missing(&self, hosts: &[String], problem: &mut Problem) {
        let Planner { cluster, findings, goal, .. } = self.planner;
        let voters = self.situation.names(MemberCondition::votes).len();
        let Some(host) = hosts.iter().find(|host| cluster.host(host).is_some()) else { return };
        if voters >= goal.declared {
            return;
        }

        let add = |host: &String| etcdops("add-member").arg(host);
        let has_unit = findings.services.get(host).map(|service| service.unit.exists);
        let step = match (has_unit, self.sequence.join.first()) {
            (Some(true), _) => add(host).into(),
            (Some(false), _) => Hint::repair(format!("Install etcd on {host}")).and_run(add(host)),
            (None, Some(spare)) => add(spare).into(),
            (None, None) => Hint::repair(format!("Bring {host} back, with etcd installed")).and_run(add(host)),
        };
        problem.text =
            format!("{} The cluster has {voters} of the {} members in the inventory.", problem.text, goal.declared);
        problem.hint = step.or(problem.hint.clone());
    }
}

fn describe_lost_data(members: &[&MemberCondition]) -> String {
    let lost: Vec<&&MemberCondition> = members.iter().filter(|member| !member.is_intact()).collect();
    let state = match lost.first().map(|member| member.data) {
        Some(Data::Absent) => "is missing",
        Some(Data::Foreign) => "does not belong to this member",
        _ => "is corrupt",
    };
    format!("The data on {} {state}.", and_list(&lost.iter().map(|member| &member.name).collect::<Vec<_>>()))
}
