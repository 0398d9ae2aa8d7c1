//! Simulates a step on the model: its effect, and whether the cluster has a quorum before, during and after it.

use super::scope::member_label;
use crate::base::humanize::and_list;
use crate::cluster::model::Model;
use crate::engine::runbook::types::Allow;
use crate::step::{Action, StepContext};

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
    Effect(String),
    /// The quorum would be lost, and this is not allowed.
    Outage(String),
}

/// Applies a step's calls to the model.
///
/// # Errors
/// Why the step must not be planned.
pub fn simulate_step(
    model: &Model,
    calls: &[(&dyn Action, StepContext<'_>)],
    at_once: Option<u32>,
    allow: &[Allow],
) -> Result<Simulation, SimulationError> {
    let mut after = model.clone();
    for (action, context) in calls {
        action.apply_to_model(context, &mut after).map_err(SimulationError::Effect)?;
    }
    let during = predict_worst_case(model, &after, calls, at_once);
    if !model.has_quorum() || after.is_served_elsewhere() || after.has_quorum() && during.has_quorum() {
        return Ok(Simulation { after, outage: None });
    }
    let lost = if after.has_quorum() { &during } else { &after };
    let text = format!("now: {}; then: {}", model.quorum_summary(), lost.quorum_summary());
    if model.voter_count() == 1 || allow.contains(&Allow::QuorumLoss) {
        return Ok(Simulation { after, outage: Some(text) });
    }
    let down: Vec<String> = model.voters().filter(|member| !member.up).map(member_label).collect();
    let already = match down.as_slice() {
        [] => String::new(),
        [only] => format!(", because {only} is also down"),
        several => format!(", because {} are also down", and_list(several)),
    };
    let (up, voters, needed) = (lost.healthy_voters(), lost.voter_count(), lost.quorum_size());
    Err(SimulationError::Outage(format!("quorum would be lost ({up} of {voters} voters up, {needed} needed){already}")))
}

/// The model while the calls run. The members of all calls that run in parallel are down together.
fn predict_worst_case(
    before: &Model,
    after: &Model,
    calls: &[(&dyn Action, StepContext<'_>)],
    at_once: Option<u32>,
) -> Model {
    let mut moment = if after.healthy_voters() < before.healthy_voters() { after.clone() } else { before.clone() };
    // The order of the hosts is unspecified, so assume that healthy voters go down first.
    let votes = |host: &&str| before.on_host(host).is_some_and(|member| member.up && !member.learner);
    let stopping = calls.iter().filter(|(action, _)| action.effects().takes_member_down());
    let limit = at_once.map_or(usize::MAX, |limit| limit as usize);
    for host in stopping.map(|(_, context)| context.host_name()).filter(votes).take(limit) {
        if let Some(member) = moment.on_host_mut(host) {
            member.up = false;
        }
    }
    moment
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
                    let calls = [(restart.as_ref(), *learner), (restart.as_ref(), *voter)];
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
