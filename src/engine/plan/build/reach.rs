//! Refuses a plan with a step that this machine cannot carry out, because it cannot reach what the step needs.

use super::Builder;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::observed::{MemberHealth, MemberState};
use crate::cluster::statefulset::{MANUAL, POD_IS_DOWN, RUNNING_POD};
use crate::engine::plan::request::Refusal;
use crate::step::Action;

impl Builder<'_> {
    /// Records the unreachable members that the action needs, unless an earlier step starts or replaces them.
    pub(super) fn note_required_members(&mut self, action: &dyn Action) {
        for state in action.required_members(self.observed) {
            let stays_down = self.model.members.iter().any(|member| member.id == state.id() && !member.up);
            if state.standing == MemberHealth::Unreachable && stays_down {
                self.unreachable_members.extend(state.id());
            }
        }
    }

    /// The other refusals of a plan follow from these.
    pub(super) fn check_reach(&mut self) -> Vec<Refusal> {
        if let Some(refusal) = self.check_pods() {
            return vec![refusal];
        }

        let mut refusals = Vec::new();
        let out_of_reach = self.name_unreachable_members(|state| state.is_out_of_reach);
        if !out_of_reach.is_empty() {
            let hint =
                if self.request.cluster.statefulset.is_some() { etcdops("health").into() } else { out_of_reach_hint() };
            refusals.push(refuse_members(&out_of_reach, "unreachable from this machine", hint));
        }

        let down = self.name_unreachable_members(|state| !state.is_out_of_reach);
        if !down.is_empty() {
            refusals.push(refuse_members(&down, "not responding", etcdops("health").into()));
        }
        refusals
    }

    /// The names of the matching members that a step needs and cannot reach.
    fn name_unreachable_members(&self, matches: impl Fn(&MemberState) -> bool) -> Vec<&String> {
        let mut names = Vec::new();
        for state in &self.observed.members {
            let is_needed = state.id().is_some_and(|id| self.unreachable_members.contains(&id));
            if is_needed
                && matches(state)
                && let Some(member) = &state.member
            {
                names.push(&member.name);
            }
        }
        names
    }

    /// Refuses what a StatefulSet cannot do: any step or fact on a host, and the fence after a running member's removal.
    fn check_pods(&mut self) -> Option<Refusal> {
        let set = self.request.cluster.statefulset.as_ref()?;
        let needs_host = |refusal: &Refusal| refusal.detail.is_on_host || !refusal.detail.unresponsive_hosts.is_empty();
        if !self.hosts().is_empty() || self.refusals.iter().any(needs_host) {
            let refusal = set.explain_refusal();
            return Some(Refusal { hint: Some(refusal.hint), ..Refusal::at("", refusal.reason) });
        }

        let model = self.observed.model();
        let running = self
            .planned_calls()
            .filter_map(|call| model.find(call.effects().removed_member()?).ok()?)
            .find(|removed| !model.is_down(removed))?;

        let reason = format!("{} is running, and a pod cannot be fenced", running.name);
        if self.accept_guard(RUNNING_POD, POD_IS_DOWN, &reason) {
            return None;
        }

        let replace = etcdops("replace-member").args([&running.name, "--manual"]);
        let hint = Hint::when("to replace it", replace).line(format!("to scale down, see {MANUAL}"));
        Some(Refusal { hint: Some(hint), accept: Some(RUNNING_POD.to_owned()), ..Refusal::at("", reason) })
    }
}

fn out_of_reach_hint() -> Hint {
    Hint::repair("list a reachable client URL for each member in --endpoints or `endpoints:`")
        .or(Hint::repair("connect through the hosts: set `api: ssh` in the inventory"))
}

fn refuse_members(names: &[&String], state: &str, hint: Hint) -> Refusal {
    let verb = if names.len() == 1 { "is" } else { "are" };
    let reason = format!("{} {verb} {state}", and_list(names));
    Refusal { hint: Some(hint), ..Refusal::at("", reason) }
}
