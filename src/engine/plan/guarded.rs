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
    fn not_checked(subject: &str, gap: &Gap, forbids: Option<Override>) -> Option<Self> {
        let required_override = match gap {
            Gap::NotRequested(_) => return None,
            Gap::Unavailable(_) => None,
            Gap::Failed(_) => forbids,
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

impl<'p> GuardedCall<'p> {
    /// The guarded calls of a plan, in order. A recovery has none: it replaces the cluster that the findings are
    /// about, and has its own assessment.
    pub fn all(steps: &'p [PlannedStep]) -> impl Iterator<Item = Self> {
        let guarded: &[PlannedStep] = if steps.iter().any(replaces_cluster) { &[] } else { steps };
        guarded.iter().enumerate().flat_map(move |(index, step)| {
            step.calls.iter().filter(move |_| !step.releases_hold()).filter_map(move |call| {
                let change = call.effects().guarded_change()?;
                Some(Self { change, step, call, earlier: &steps[..index], later: &steps[index + 1..] })
            })
        })
    }

    /// The hosts that must be examined. `None`: the change does not affect the cluster.
    pub fn hosts(&self, model: &Model) -> Option<Vec<String>> {
        let mut hosts = Vec::new();
        let mut may_recover = false;
        if self.change == Change::Stop {
            let host = self.stopped_host(model)?;
            hosts.push(host.to_owned());
            // An earlier restart can heal members that the plan expects to be down. Then their links matter too.
            let mut earlier = self.earlier.iter().flat_map(|step| &step.calls);
            let is_down = !model.has_quorum() || model.on_host(host).is_some_and(|member| !member.up);
            may_recover = is_down && earlier.any(PlannedCall::starts_member);
        }
        if may_recover || self.remaining_voters(model).is_some() {
            hosts.extend(model.voters().filter(|voter| voter.up || may_recover).filter_map(|voter| voter.host.clone()));
        }
        hosts.sort_unstable();
        hosts.dedup();
        Some(hosts)
    }

    /// Whether anything can forbid the change, so that it is worth checking again during the run.
    pub fn can_be_forbidden(&self, model: &Model) -> bool {
        let forbids = |code: &Code| matches!(code.effect(), Effect::DisputesData(all) if all.contains(&self.change));
        self.change == Change::Stop || self.remaining_voters(model).is_some() || Code::ALL.iter().any(forbids)
    }

    /// What the report means for the change. `model` is the cluster right before it.
    pub fn concerns(&self, report: &Report, links: &Links, model: &Model) -> Vec<Concern> {
        let mut found: Vec<Concern> = self.check_quorum(report, links, model).into_iter().collect();
        found.extend(report.results.iter().filter_map(|result| match &result.outcome {
            Outcome::Passed => None,
            Outcome::Failed(problem) => self.concern_for_problem(result, problem, model),
            Outcome::NotChecked(gap) => self.concern_for_gap(result, gap, model),
        }));
        found
    }

    /// The report's links as they are expected at this change. A member that the plan adds, starts or reconfigures
    /// first cannot be tested yet, so only the runner checks its links. `now` is the cluster that was examined.
    pub fn expected_links(&self, report: &Report, now: &Model, model: &Model) -> Links {
        let is_tested = |member: &&ModelMember| {
            let is_up = now.members.iter().any(|present| present.up && present.id == member.id);
            is_up && !member.host.as_deref().is_some_and(|host| calls_on(self.earlier, host).any(may_fix_startup))
        };
        let mut links = report.links.clone();
        for untested in model.members.iter().filter(|member| !is_tested(member)) {
            for other in &model.members {
                let one = link_name(untested, &report.links);
                let other = link_name(other, &report.links);
                links.tested.insert((other.clone(), one.clone()), Outcome::Passed);
                links.tested.insert((one, other), Outcome::Passed);
            }
        }
        links
    }

    fn concern_for_problem(&self, result: &CheckResult, problem: &Problem, model: &Model) -> Option<Concern> {
        let own = self.stopped_host(model).filter(|host| result.concerns(host));
        let forbids = match problem.code.effect() {
            Effect::None => return None,
            Effect::Warns(changes) => {
                return changes.contains(&self.change).then(|| Concern::from_problem(problem, None));
            }
            Effect::DisputesData(changes) => changes.contains(&self.change).then_some(Override::DataLoss),
            Effect::StopLosesData => own.map(|_| Override::DataFiles),
            Effect::RebootLosesData | Effect::DownAfterBoot if own.is_none() || !self.is_reboot() => return None,
            // The plan does not rely on a start at boot.
            Effect::DownAfterBoot
                if self.call.effects().service == Some(ServiceEffect::Reboots { starts_etcd: false }) =>
            {
                None
            }
            Effect::RebootLosesData | Effect::DownAfterBoot => Some(Override::NextBoot),
            Effect::PreventsStart(name) => {
                self.require_unchanged_start(own?, model)?;
                (!self.may_stay_down(model)).then_some(name)
            }
        };
        Some(Concern::from_problem(problem, forbids))
    }

    fn concern_for_gap(&self, result: &CheckResult, gap: &Gap, model: &Model) -> Option<Concern> {
        let host = self.stopped_host(model).filter(|host| result.concerns(host))?;
        let forbids = match result.check {
            Check::Configuration => {
                self.require_unchanged_start(host, model)?;
                (!self.may_stay_down(model)).then_some(Override::NextStart)
            }
            Check::DataFiles => {
                model.on_host(host).filter(|member| member.up)?;
                Some(Override::DataFiles)
            }
            _ => return None,
        };
        Concern::not_checked(&format!("{} of {host}", result.check.subject()), gap, forbids)
    }

    fn check_quorum(&self, report: &Report, links: &Links, model: &Model) -> Option<Concern> {
        let (remaining, needed) = self.remaining_voters(model)?;
        let remaining: Vec<String> = remaining.into_iter().map(|voter| link_name(voter, links)).collect();
        let none: [&str; 0] = [];
        match links.quorum_without(&remaining, &none, needed) {
            Outcome::Passed => None,
            Outcome::Failed(cause) => {
                let leaving = self.leaving_members(model).into_iter().map(|member| link_name(member, links));
                let without = and_list(&leaving.collect::<Vec<_>>());
                let finding = report.results.iter().find_map(|result| match &result.outcome {
                    Outcome::Failed(problem) if result.check == Check::PeerLinks => Some(problem.hint.clone()),
                    _ => None,
                });
                Some(Concern {
                    text: format!("Quorum would be lost without {without}, because {cause}."),
                    hint: finding.unwrap_or_else(|| etcdops("health").into()),
                    required_override: Some(Override::Peers),
                })
            }
            // A member keeps voting while it is defragmented, and the procedure must work without SSH.
            Outcome::NotChecked(gap) => Concern::not_checked(
                &format!("{} between {}", Check::PeerLinks.subject(), and_list(&remaining)),
                &gap,
                (self.change != Change::Defragment).then_some(Override::Peers),
            ),
        }
    }

    /// The host on which etcd is stopped, if it has a member or may have one.
    fn stopped_host(&self, model: &Model) -> Option<&'p str> {
        let host = self.call.host.as_deref().filter(|_| self.change == Change::Stop)?;
        (model.members.is_empty() || model.on_host(host).is_some()).then_some(host)
    }

    /// The members that do not serve during or after the change.
    fn leaving_members<'m>(&self, model: &'m Model) -> Vec<&'m ModelMember> {
        match self.change {
            Change::Stop => {
                let all_at_once = self.step.at_once.is_none_or(|limit| limit as usize >= self.step.calls.len());
                let together = self.step.calls.iter().filter(|call| {
                    let stays_down = call.takes_member_down && !call.starts_member();
                    all_at_once || stays_down || call.host == self.call.host
                });
                together.filter_map(|call| model.on_host(call.host.as_deref()?)).collect()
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

    /// The healthy voters that remain during the change, and the quorum size. Returns `None` if no healthy voter
    /// leaves, or if the outcome does not depend on peer links.
    fn remaining_voters<'m>(&self, model: &'m Model) -> Option<(Vec<&'m ModelMember>, usize)> {
        let leaving = self.leaving_members(model);
        if !leaving.iter().any(|member| member.up && !member.learner) || self.is_outage_confirmed() {
            return None;
        }
        let remaining: Vec<&ModelMember> =
            model.voters().filter(|voter| voter.up && !leaving.contains(voter)).collect();
        let needed = quorum_size(model.voter_count() - usize::from(self.change == Change::Remove));
        (needed > 1 && remaining.len() >= needed).then_some((remaining, needed))
    }

    /// Whether the change reboots the host, which can also harm a member that is stopped.
    pub fn is_reboot(&self) -> bool {
        self.call.effects().reboots()
    }

    /// The plan announces an outage for this step, or the operator has accepted one that follows it.
    pub fn is_outage_confirmed(&self) -> bool {
        let is_accepted = |step: &PlannedStep| step.outage.is_some() && step.allow.contains(&Allow::QuorumLoss);
        self.step.outage.is_some() || self.later.iter().any(is_accepted)
    }

    /// `Some` if the member serves now, and the plan does not change how it starts next.
    fn require_unchanged_start(&self, host: &str, model: &Model) -> Option<()> {
        model.on_host(host).filter(|member| member.up)?;
        let until_start = calls_on(self.later, host).take_while(|call| !call.starts_member());
        let while_stopped = until_start.filter(|_| !self.call.starts_member());
        (!calls_on(self.earlier, host).chain(while_stopped).any(may_fix_startup)).then_some(())
    }

    /// Whether a failing next start is only a warning. That requires a confirmed outage or `keep_stopped`, and that the
    /// plan leaves the member stopped or the cluster has a single member, whose start the planner checks separately.
    fn may_stay_down(&self, model: &Model) -> bool {
        let mut later = calls_on(self.later, self.call.host.as_deref().unwrap_or_default());
        let is_started = self.call.starts_member() || later.any(PlannedCall::starts_member);
        let is_kept_stopped =
            matches!(self.call.effects().service, Some(ServiceEffect::Stops { keep_stopped: true, .. }));
        (self.is_outage_confirmed() || is_kept_stopped) && (!is_started || model.members.len() == 1)
    }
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
    let is_known = |url: &&String| links.tested.keys().any(|(from, to)| from == *url || to == *url);
    member.host.as_ref().or_else(|| member.client_urls.iter().find(is_known)).unwrap_or(&member.name).clone()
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
