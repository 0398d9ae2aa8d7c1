//! Simulates a step on the model: its effect, and whether the cluster has a quorum before, during and after it.

use super::scope::member_label;
use crate::base::humanize::and_list;
use crate::cluster::model::Model;
use crate::engine::runbook::types::Allow;
use crate::step::{Action, Infeasible, StepContext};

/// One call of the step that is simulated.
pub struct SimulatedCall<'a> {
    pub action: &'a dyn Action,
    pub context: StepContext<'a>,
}

/// The effect on the model.
#[derive(Debug)]
pub struct Simulation {
    pub after: Model,
    /// Describes an allowed loss of quorum during or after the step, which the operator must confirm.
    pub outage: Option<String>,
}

/// Why a step must not be planned.
#[derive(Debug, PartialEq, Eq)]
pub enum SimulationError {
    /// The action cannot be applied to the model.
    Effect(Infeasible),
    /// The quorum would be lost, and this is not allowed.
    Outage(Outage),
}

/// A loss of quorum that the step does not allow.
#[derive(Debug, PartialEq, Eq)]
pub struct Outage {
    /// The model before the step.
    before: Box<Model>,
    /// For example, `1 of 3 voters up, 2 needed`.
    counts: String,
}

impl Outage {
    /// `observed` is the model before the first step. It tells the voters that are down from those that the plan stops.
    pub fn describe(&self, observed: &Model) -> String {
        let mut already_down = Vec::new();
        let mut stopped_by_plan = Vec::new();
        for voter in self.before.voters().filter(|voter| !voter.up) {
            let label = member_label(voter);
            if observed.voters().any(|found| found.up && member_label(found) == label) {
                stopped_by_plan.push(label);
            } else {
                already_down.push(label);
            }
        }

        let mut reasons = Vec::new();
        match already_down.as_slice() {
            [] => {}
            [only] => reasons.push(format!("{only} is also down")),
            several => reasons.push(format!("{} are also down", and_list(several))),
        }
        if !stopped_by_plan.is_empty() {
            reasons.push(format!("this plan also stops {}", and_list(&stopped_by_plan)));
        }

        let because = if reasons.is_empty() { String::new() } else { format!(", because {}", reasons.join(" and ")) };
        format!("quorum would be lost ({}){because}", self.counts)
    }
}

/// Applies a step's calls to the model.
///
/// # Errors
/// Why the step must not be planned.
pub fn simulate_step(
    model: &Model,
    calls: &[SimulatedCall<'_>],
    at_once: Option<u32>,
    allow: &[Allow],
) -> Result<Simulation, SimulationError> {
    let mut after = model.clone();
    for SimulatedCall { action, context } in calls {
        action.check_model(context, &after).map_err(SimulationError::Effect)?;
        action.apply_to_model(context, &mut after).map_err(|reason| SimulationError::Effect(reason.into()))?;
    }
    let during = predict_worst_case(model, &after, calls, at_once);

    let keeps_quorum = during.has_quorum() && after.has_quorum();
    // A cluster without quorum has none to lose. If members outside the model serve, clients see no outage.
    if keeps_quorum || !model.has_quorum() || after.is_served_elsewhere() {
        return Ok(Simulation { after, outage: None });
    }

    let lost = if after.has_quorum() { &during } else { &after };
    // A single voter cannot stop without an outage, so its step needs no `allow`.
    if model.voter_count() == 1 || allow.contains(&Allow::QuorumLoss) {
        let outage = format!("now: {}; then: {}", model.quorum_summary(), lost.quorum_summary());
        return Ok(Simulation { after, outage: Some(outage) });
    }

    let counts =
        format!("{} of {} voters up, {} needed", lost.healthy_voters(), lost.voter_count(), lost.quorum_size());
    Err(SimulationError::Outage(Outage { before: Box::new(model.clone()), counts }))
}

/// The model while the calls run. The members of all calls that run in parallel are down together.
fn predict_worst_case(before: &Model, after: &Model, calls: &[SimulatedCall<'_>], at_once: Option<u32>) -> Model {
    let mut worst = if after.healthy_voters() < before.healthy_voters() { after.clone() } else { before.clone() };

    // A member serves no client while it is defragmented. It still votes, so another voter can serve.
    if before.voter_count() == 1 && calls.iter().any(|call| call.action.effects().defragments()) {
        for member in &mut worst.members {
            member.up = false;
        }
    }

    // The order of the hosts is unspecified, so assume that healthy voters go down first.
    let mut voter_hosts = Vec::new();
    for SimulatedCall { action, context } in calls {
        if !action.effects().takes_member_down() {
            continue;
        }
        let host = context.host_name();
        if before.on_host(host).is_some_and(|member| member.up && !member.learner) {
            voter_hosts.push(host);
        }
    }

    let limit = at_once.map_or(usize::MAX, |limit| limit as usize);
    for host in voter_hosts.into_iter().take(limit) {
        if let Some(member) = worst.on_host_mut(host) {
            member.up = false;
        }
    }
    worst
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cluster::observed::MemberHealth;
    use crate::engine::registry::build_action;
    use crate::step::Invocation;
    use crate::step::membership::tests::{member, observed, with_host_context};

    #[test]
    fn rolling_restart_is_checked_for_the_worst_case() {
        let mut members: Vec<_> =
            (1..=4).map(|number| member(number, &format!("etcd-{number}"), number == 1)).collect();
        let restart = build_action(&Invocation { name: "service.restart".to_owned(), with: json!({}) }).unwrap();
        let mut simulated = |is_down: bool| {
            members[3].standing = if is_down { MemberHealth::Unreachable } else { MemberHealth::Healthy };
            let model = observed(members.clone()).model();
            let mut found = None;
            with_host_context("etcd-1", |learner| {
                with_host_context("etcd-2", |voter| {
                    let calls = [*learner, *voter].map(|context| SimulatedCall { action: restart.as_ref(), context });
                    found = Some(simulate_step(&model, &calls, Some(1), &[]).err());
                });
            });
            found.unwrap()
        };
        assert_eq!(simulated(false), None);
        assert!(
            matches!(simulated(true), Some(SimulationError::Outage(_))),
            "the learner goes first, and the voter follows"
        );
    }
}
