//! Applies the findings of `health` to one change of a plan. The planner does this for the whole plan, and the runner
//! again right before the change.

use super::types::{PlannedCall, PlannedStep};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::model::{Model, ModelMember, quorum_size};
use crate::engine::runbook::types::Allow;
use crate::findings::problem::{Code, Problem};
use crate::findings::{Change, Check, CheckResult, Effect, Gap, Links, Outcome, Override, Report};
use crate::step::effects::{ClusterEffect, ServiceEffect};

/// A health finding or an inconclusive check that affects a planned change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Concern {
    pub text: String,
    pub hint: Hint,
    /// The override without which the change is refused, or `None` for a warning.
    pub required_override: Option<Override>,
}

impl Concern {
    fn from_problem(problem: &Problem, required_override: Option<Override>) -> Self {
        Self { text: problem.text.clone(), hint: problem.hint.clone(), required_override }
    }

    /// A check that failed to run blocks the change. A check that this setup does not support is only a warning.
    fn not_checked(subject: &str, gap: &Gap, override_if_failed: Option<Override>) -> Option<Self> {
        let required_override = match gap {
            Gap::NotRequested(_) => return None,
            Gap::Unavailable(_) => None,
            Gap::Failed(_) => override_if_failed,
        };

        let text = not_checked_text(subject, gap.reason());
        Some(Self { text, hint: Hint::when("test the connection", etcdops("config check")), required_override })
    }
}

pub(super) fn not_checked_text(subject: &str, reason: &str) -> String {
    format!("Not checked: {subject} ({reason}).")
}

/// A call that makes a change which findings can forbid.
#[derive(Clone, Copy)]
pub struct GuardedCall<'p> {
    pub change: Change,
    pub step: &'p PlannedStep,
    pub call: &'p PlannedCall,
    earlier: &'p [PlannedStep],
    later: &'p [PlannedStep],
}

/// The healthy voters that keep serving during a change.
struct RemainingVoters<'m> {
    voters: Vec<&'m ModelMember>,
    /// The quorum size during and after the change.
    needed: usize,
}

impl<'p> GuardedCall<'p> {
    /// The guarded calls of a plan, in order. A recovery has none: it replaces the cluster that the findings are
    /// about, and has its own assessment.
    pub fn all(steps: &'p [PlannedStep]) -> impl Iterator<Item = Self> {
        let mut guarded = Vec::new();
        if steps.iter().any(replaces_cluster) {
            return guarded.into_iter();
        }

        for (index, step) in steps.iter().enumerate() {
            if step.releases_hold() {
                continue;
            }
            for call in &step.calls {
                if let Some(change) = call.effects().guarded_change() {
                    guarded.push(Self { change, step, call, earlier: &steps[..index], later: &steps[index + 1..] });
                }
            }
        }
        guarded.into_iter()
    }

    /// The hosts that must be examined. `None`: the change does not affect the cluster.
    pub fn hosts(&self, model: &Model) -> Option<Vec<String>> {
        let mut hosts = Vec::new();
        if self.change == Change::Stop {
            hosts.push(self.stopped_host(model)?.to_owned());
        }

        if self.remaining_voters(model).is_some() {
            let voters = model.voters().filter(|voter| voter.up);
            hosts.extend(voters.filter_map(|voter| voter.host.clone()));
        }

        hosts.sort_unstable();
        hosts.dedup();
        Some(hosts)
    }

    /// Whether anything can forbid the change, so that it is worth checking again during the run.
    pub fn can_be_forbidden(&self, model: &Model) -> bool {
        if self.change == Change::Stop || self.remaining_voters(model).is_some() {
            return true;
        }
        Code::ALL
            .iter()
            .any(|code| matches!(code.effect(), Effect::DisputesData(forbidden) if forbidden.contains(&self.change)))
    }

    /// What the report means for the change. `model` is the cluster right before it.
    pub fn concerns(&self, report: &Report, links: &Links, model: &Model) -> Vec<Concern> {
        let mut concerns = Vec::new();
        concerns.extend(self.check_quorum(report, links, model));

        for result in &report.results {
            let concern = match &result.outcome {
                Outcome::Passed => None,
                Outcome::Failed(problem) => self.concern_for_problem(result, problem, model),
                Outcome::NotChecked(gap) => self.concern_for_gap(result, gap, model),
            };
            concerns.extend(concern);
        }
        concerns
    }

    /// The report's links as they are expected at this change. `now` is the cluster that was examined.
    pub fn expected_links(&self, report: &Report, now: &Model, model: &Model) -> Links {
        let mut links = report.links.clone();
        for member in &model.members {
            if self.can_test_links_of(member, now) {
                continue;
            }

            let untested = link_name(member, &report.links);
            for other in &model.members {
                let other = link_name(other, &report.links);
                links.tested.insert((other.clone(), untested.clone()), Outcome::Passed);
                links.tested.insert((untested.clone(), other), Outcome::Passed);
            }
        }
        links
    }

    /// A member that the plan adds, starts or reconfigures first cannot be tested yet, so only the runner checks its
    /// links.
    fn can_test_links_of(&self, member: &ModelMember, now: &Model) -> bool {
        let is_up_now = now.members.iter().any(|present| present.up && present.id == member.id);
        let is_reconfigured =
            member.host.as_deref().is_some_and(|host| calls_on(self.earlier, host).any(may_fix_startup));
        is_up_now && !is_reconfigured
    }

    fn concern_for_problem(&self, result: &CheckResult, problem: &Problem, model: &Model) -> Option<Concern> {
        // The host that this call stops, if the finding is about it.
        let affected_host = self.stopped_host(model).filter(|host| result.concerns(host));
        let reboots_affected_host = affected_host.is_some() && self.is_reboot();

        let warn = || Some(Concern::from_problem(problem, None));
        let forbid = |name: Override| Some(Concern::from_problem(problem, Some(name)));
        match problem.code.effect() {
            Effect::Warns(changes) if changes.contains(&self.change) => warn(),
            Effect::None | Effect::Warns(_) => None,

            Effect::DisputesData(changes) if changes.contains(&self.change) => forbid(Override::DataLoss),
            Effect::StopLosesData if affected_host.is_some() => forbid(Override::DataFiles),
            Effect::DisputesData(_) | Effect::StopLosesData => warn(),

            Effect::RebootLosesData | Effect::DownAfterBoot if !reboots_affected_host => None,
            Effect::DownAfterBoot if self.reboots_without_starting_etcd() => warn(),
            Effect::RebootLosesData | Effect::DownAfterBoot => forbid(Override::NextBoot),

            Effect::PreventsStart(name) => {
                if !self.relies_on_unchanged_start(affected_host?, model) {
                    return None;
                }
                if self.may_stay_down(model) { warn() } else { forbid(name) }
            }
        }
    }

    fn concern_for_gap(&self, result: &CheckResult, gap: &Gap, model: &Model) -> Option<Concern> {
        let host = self.stopped_host(model).filter(|host| result.concerns(host))?;
        let override_if_failed = match result.check {
            Check::Configuration if self.relies_on_unchanged_start(host, model) => {
                if self.may_stay_down(model) {
                    None
                } else {
                    Some(Override::NextStart)
                }
            }
            // A running member may be using deleted files, which are lost when it stops.
            Check::DataFiles if has_healthy_member(model, host) => Some(Override::DataFiles),
            _ => return None,
        };
        Concern::not_checked(&format!("{} of {host}", result.check.subject()), gap, override_if_failed)
    }

    /// Checks that the remaining voters are connected well enough to keep the quorum.
    fn check_quorum(&self, report: &Report, links: &Links, model: &Model) -> Option<Concern> {
        let RemainingVoters { voters, needed } = self.remaining_voters(model)?;
        let remaining: Vec<String> = voters.into_iter().map(|voter| link_name(voter, links)).collect();
        let stopped: [&str; 0] = [];

        match links.quorum_without(&remaining, &stopped, needed) {
            Outcome::Passed => None,
            Outcome::Failed(cause) => {
                let leaving: Vec<String> =
                    self.leaving_members(model).into_iter().map(|member| link_name(member, links)).collect();
                let without = and_list(&leaving);
                Some(Concern {
                    text: format!("Quorum would be lost without {without}, because {cause}."),
                    hint: find_peer_links_hint(report).unwrap_or_else(|| etcdops("health").into()),
                    required_override: Some(Override::Peers),
                })
            }
            Outcome::NotChecked(gap) => {
                // A member keeps voting while it is defragmented, and the procedure must work without SSH.
                let override_if_failed = if self.change == Change::Defragment { None } else { Some(Override::Peers) };
                let subject = format!("{} between {}", Check::PeerLinks.subject(), and_list(&remaining));
                Concern::not_checked(&subject, &gap, override_if_failed)
            }
        }
    }

    /// The host on which etcd is stopped, if it has a member or may have one.
    fn stopped_host(&self, model: &Model) -> Option<&'p str> {
        if self.change != Change::Stop {
            return None;
        }

        let host = self.call.host.as_deref()?;
        // Without a member list, any host may have a member.
        let may_have_member = model.members.is_empty() || model.on_host(host).is_some();
        may_have_member.then_some(host)
    }

    /// The members that do not serve during or after the change.
    fn leaving_members<'m>(&self, model: &'m Model) -> Vec<&'m ModelMember> {
        match self.change {
            Change::Stop => {
                let calls = self.step.calls.iter().filter(|call| self.may_be_down_together(call));
                calls.filter_map(|call| model.on_host(call.host.as_deref()?)).collect()
            }
            Change::Remove | Change::Defragment => match &self.call.effects().cluster {
                Some(
                    ClusterEffect::RemovesMember { member } | ClusterEffect::Defragments { member, has_host: true },
                ) => model.find(member).ok().flatten().into_iter().collect(),
                _ => Vec::new(),
            },
            Change::Join | Change::Promote | Change::Backup | Change::Compact => Vec::new(),
        }
    }

    /// Whether the member of `other`, a call of the same step, may be down while this call runs.
    fn may_be_down_together(&self, other: &PlannedCall) -> bool {
        let all_run_at_once = self.step.at_once.is_none_or(|limit| limit as usize >= self.step.calls.len());
        let stays_down = other.takes_member_down && !other.starts_member();
        all_run_at_once || stays_down || other.host == self.call.host
    }

    /// Returns `None` if no healthy voter leaves, or if the outcome does not depend on peer links.
    fn remaining_voters<'m>(&self, model: &'m Model) -> Option<RemainingVoters<'m>> {
        let leaving = self.leaving_members(model);
        let loses_healthy_voter = leaving.iter().any(|member| member.up && !member.learner);
        if !loses_healthy_voter || self.is_outage_confirmed() {
            return None;
        }

        let voters: Vec<&ModelMember> = model.voters().filter(|voter| voter.up && !leaving.contains(voter)).collect();
        let removed_voters = usize::from(self.change == Change::Remove);
        let needed = quorum_size(model.voter_count() - removed_voters);

        // A quorum of one needs no link, and no link helps if too few voters remain.
        if needed <= 1 || voters.len() < needed {
            return None;
        }
        Some(RemainingVoters { voters, needed })
    }

    /// Whether the change reboots the host, which can also harm a member that is stopped.
    pub fn is_reboot(&self) -> bool {
        self.call.effects().reboots()
    }

    /// Whether the call reboots the host, and the plan does not rely on a start at boot.
    fn reboots_without_starting_etcd(&self) -> bool {
        self.call.effects().service == Some(ServiceEffect::Reboots { starts_etcd: false })
    }

    /// The plan announces an outage for this step, or the operator has accepted one that follows it.
    pub fn is_outage_confirmed(&self) -> bool {
        let is_accepted = |step: &PlannedStep| step.outage.is_some() && step.allow.contains(&Allow::QuorumLoss);
        self.step.outage.is_some() || self.later.iter().any(is_accepted)
    }

    /// Whether the member serves now, and the plan does not change how it starts next. Only then does a finding about
    /// its next start mean that the stop turns a healthy member into a failed one.
    fn relies_on_unchanged_start(&self, host: &str, model: &Model) -> bool {
        if !has_healthy_member(model, host) {
            return false;
        }
        if calls_on(self.earlier, host).any(may_fix_startup) {
            return false;
        }
        // This call starts the member again, so later calls come too late.
        if self.call.starts_member() {
            return true;
        }

        let mut while_stopped = calls_on(self.later, host).take_while(|call| !call.starts_member());
        !while_stopped.any(may_fix_startup)
    }

    /// Whether a failing next start is only a warning.
    fn may_stay_down(&self, model: &Model) -> bool {
        let is_kept_stopped =
            matches!(self.call.effects().service, Some(ServiceEffect::Stops { keep_stopped: true, .. }));
        if !self.is_outage_confirmed() && !is_kept_stopped {
            return false;
        }
        // The planner checks the start of a single member separately.
        if model.members.len() == 1 {
            return true;
        }

        let host = self.call.host.as_deref().unwrap_or_default();
        let is_started_again = self.call.starts_member() || calls_on(self.later, host).any(PlannedCall::starts_member);
        !is_started_again
    }
}

fn has_healthy_member(model: &Model, host: &str) -> bool {
    model.on_host(host).is_some_and(|member| member.up)
}

/// The hint of the first finding about peer links.
fn find_peer_links_hint(report: &Report) -> Option<Hint> {
    report.results.iter().find_map(|result| match &result.outcome {
        Outcome::Failed(problem) if result.check == Check::PeerLinks => Some(problem.hint.clone()),
        _ => None,
    })
}

fn calls_on<'s>(steps: &'s [PlannedStep], host: &'s str) -> impl Iterator<Item = &'s PlannedCall> {
    steps.iter().flat_map(|step| &step.calls).filter(move |call| call.host.as_deref() == Some(host))
}

fn may_fix_startup(call: &PlannedCall) -> bool {
    call.effects().may_fix_startup()
}

/// Whether the step replaces the cluster, or fences all members in preparation.
fn replaces_cluster(step: &PlannedStep) -> bool {
    step.fences_cluster() || step.has_effect(|effects| effects.replacement().is_some())
}

/// The member's name in `links`. Without a host, that is the client URL at which the member was contacted.
fn link_name(member: &ModelMember, links: &Links) -> String {
    if let Some(host) = &member.host {
        return host.clone();
    }

    let is_tested = |url: &&String| links.tested.keys().any(|(from, to)| from == *url || to == *url);
    member.client_urls.iter().find(is_tested).unwrap_or(&member.name).clone()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::plan::sample;
    use crate::findings::problem::critical;
    use crate::step::Risk;

    /// For each concern of a plan with these actions on etcd-1, the override that it needs.
    fn required_overrides(code: Code, actions: &[&str]) -> Vec<Option<Override>> {
        let step = |action: &&str| {
            let with = match *action {
                "etcd.swap" => {
                    serde_json::json!({ "data_dir": "/var/lib/etcd", "new": "/var/lib/new", "initial_cluster": "" })
                }
                "backup.fetch" => serde_json::json!({ "path": "/var/tmp/copy.tar" }),
                _ => serde_json::json!({}),
            };
            let call = sample::call_with(Some("etcd-1"), action, with, action);
            let call = PlannedCall { takes_member_down: *action == "service.stop", ..call };
            sample::step(action, Risk::Change, vec![call])
        };
        let steps: Vec<PlannedStep> = actions.iter().map(step).collect();
        let report: Report = [critical(code, "a finding", "a hint")].into_iter().collect();
        let concerns = GuardedCall::all(&steps).flat_map(|one| one.concerns(&report, &report.links, &Model::default()));
        concerns.map(|concern| concern.required_override).collect()
    }

    #[test]
    fn deleted_keys_forbid_only_a_compaction() {
        assert_eq!(
            required_overrides(Code::KeysLost, &["etcd.compact", "backup.take"]),
            [Some(Override::DataLoss), None]
        );
    }

    #[test]
    fn deleted_files_forbid_a_stop_without_a_member_list_but_not_a_recovery() {
        assert_eq!(required_overrides(Code::DataFilesLost, &["service.stop"]), [Some(Override::DataFiles)]);
        assert_eq!(required_overrides(Code::DataFilesLost, &["service.stop", "etcd.swap"]), []);
    }

    #[test]
    fn no_finding_forbids_a_backup_or_a_start() {
        for code in Code::ALL {
            let found = required_overrides(*code, &["backup.take", "backup.fetch", "service.start"]);
            assert!(found.iter().all(Option::is_none), "{code:?}");
        }
    }
}
