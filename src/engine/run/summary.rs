//! Derives the summary of a run from its plan and its state.

use std::collections::BTreeSet;

use serde_json::Value;

use super::left_behind;
use super::state::State;
use crate::base::hint::etcdops;
use crate::cluster::member::{Id, Member};
use crate::cluster::runs::summary::{
    Changes, Effect, Progress, RunBackup, RunOutcome, RunSummary, SCHEMA, UnfencedHost,
};
use crate::engine::plan::types::{Plan, PlannedCall, StepCall};
use crate::step::Effects;
use crate::step::effects::{DataEffect, Replacement, ServiceEffect};

pub fn summarize_run(plan: &Plan, state: &State) -> RunSummary {
    let (began, last) = state.time_range.unwrap_or_default();
    // A recovery does not depend on the members that were up.
    let is_recovery = plan.is_recovery();
    let needed = plan.baseline.model.members.iter().filter(|member| member.up && !is_recovery);
    RunSummary {
        schema: SCHEMA.to_owned(),
        run: plan.run.clone(),
        records: state.last_seq,
        cluster: plan.cluster.name.clone(),
        endpoints: plan.cluster.endpoints.clone(),
        runbook: plan.runbook.clone(),
        recorded_kind: plan.kind(),
        title: plan.title.clone(),
        began,
        last,
        operator: state.operator.clone().unwrap_or_default(),
        locks_hosts: plan.locks_hosts(),
        hosts: plan.hosts().into_iter().map(str::to_owned).collect(),
        needed_hosts: needed.filter_map(|member| member.host.clone()).collect(),
        progress: Progress {
            ended: state.ended,
            abandoned: state.abandoned,
            steps: plan.steps.len(),
            steps_done: plan.steps.iter().filter(|step| state.is_done(&step.path)).count(),
            changes_began: state.changes_began,
            reverted_stop: state.has_reverted_stop(),
            holds: left_behind::list_blockers(plan, state),
            left: left_behind::describe_leftovers(plan, state),
            data: left_behind::describe_leftover_data(plan, state),
        },
        changes: collect_changes(plan, state),
    }
}

/// A call that is done, with its output.
type FinishedCall<'a> = (&'a PlannedCall, &'a Value);

fn collect_changes(plan: &Plan, state: &State) -> Changes {
    let finished: Vec<FinishedCall<'_>> = plan
        .calls()
        .filter_map(|(step, call)| Some((call, state.call(&step.path, call.host.as_deref())?.output()?)))
        .collect();
    let begun: Vec<StepCall<'_>> =
        plan.calls().filter(|(step, call)| state.is_call_started(&step.path, call)).collect();
    let done_on = |is_wanted: &dyn Fn(&PlannedCall) -> bool| -> Vec<String> {
        let done = finished.iter().filter(|(call, _)| is_wanted(call));
        let mut hosts: Vec<String> = done.filter_map(|(call, _)| call.host.clone()).collect();
        hosts.sort_unstable();
        hosts.dedup();
        hosts
    };
    let mut effects = collect_effects(plan, &begun);
    if is_half_replaced(plan, state) {
        effects.retain(|effect| *effect != Effect::ReplacesData);
    }
    let adds_members = plan.has_effect(Effects::adds_member);
    let makes_members = adds_members || effects.iter().any(Effect::rewrites_history);
    let restored = plan.parameters.get("backup").and_then(Value::as_str);
    Changes {
        restored: restored.filter(|_| effects.contains(&Effect::ReplacesData)).map(str::to_owned),
        backup: finished.iter().rev().find_map(extract_backup),
        unfenced: [
            list_dead_hosts(plan, state),
            begun.iter().filter_map(|(_, call)| find_unfenced_removal(plan, call)).collect(),
        ]
        .concat(),
        joined: done_on(&|call| makes_members && call.starts_member()),
        settled: [done_on(&is_fence), find_confirmed_removals(plan, state)].concat(),
        departed: done_on(&|call| {
            let is_disabled = matches!(call.effects().service, Some(ServiceEffect::Stops { disable: true, .. }));
            call.effects().fences_side() || is_fence(call) && (is_disabled || is_abandoned(plan, call))
        }),
        effects,
    }
}

/// The effects of these calls of one run.
pub fn collect_effects(plan: &Plan, calls: &[StepCall<'_>]) -> Vec<Effect> {
    let starts = calls.iter().any(|(_, call)| call.effects().is_plain_start());
    let mut effects: Vec<Effect> = calls.iter().filter_map(|call| to_effect(plan, *call, starts)).collect();
    effects.dedup();
    effects
}

/// `starts`: the run has started etcd. A restored or swapped directory changes nothing before that.
fn to_effect(plan: &Plan, (step, call): StepCall<'_>, starts: bool) -> Option<Effect> {
    let effects = call.effects();
    if let Some(member) = effects.removed_member() {
        return Some(Effect::RemovesMember(Some(member.to_owned())));
    }

    match (&effects.data, plan.replacement(step, call)) {
        (Some(DataEffect::KeepsSurvivor { cluster }), _) => Some(Effect::KeepsSurvivor { cluster: cluster.clone() }),
        (Some(DataEffect::RestoresKeys { deletes }), _) => Some(Effect::RestoresKeys { deletes: *deletes }),
        (Some(DataEffect::Stages { into: Some(_), .. }), _) | (_, Some(Replacement::Swap)) => {
            starts.then_some(Effect::ReplacesData)
        }
        (_, replacement) => replacement.map(|_| Effect::ReplacesData),
    }
}

/// Whether a step that replaces the data has begun and not ended. The cluster then lacks the data that the operator chose.
fn is_half_replaced(plan: &Plan, state: &State) -> bool {
    let mut open = plan.steps.iter().filter(|step| state.has_started_call(step) && !state.is_done(&step.path));
    open.any(|step| step.with_calls().any(|call| to_effect(plan, call, false) == Some(Effect::ReplacesData)))
}

fn extract_backup((call, output): &FinishedCall<'_>) -> Option<RunBackup> {
    if !call.effects().takes_snapshot() || output["suspect"] == true {
        return None;
    }
    Some(RunBackup { name: output["name"].as_str()?.to_owned(), path: output["path"].as_str()?.to_owned() })
}

/// Whether a recovery leaves the call's host out on purpose.
fn is_abandoned(plan: &Plan, call: &PlannedCall) -> bool {
    let is_listed = |parameter: &str| {
        let hosts = plan.parameters.get(parameter)?.as_array()?;
        Some(hosts.iter().any(|host| host.as_str() == call.host.as_deref()))
    };
    is_listed("without") == Some(true) || plan.parameters.contains_key("backup") && is_listed("members") == Some(false)
}

fn is_fence(call: &PlannedCall) -> bool {
    call.effects().fences_side() || call.effects().fences_member()
}

/// The dead hosts of a recovery. After any other run, etcd itself rejects a removed member that returns.
fn list_dead_hosts(plan: &Plan, state: &State) -> Vec<UnfencedHost> {
    let is_under_way = state.changes_began && !state.abandoned && left_behind::replaces_cluster(plan);
    if !is_under_way && !left_behind::has_replaced_cluster(plan, state) {
        return Vec::new();
    }
    // If no member responded, the member list from the data directories is only in the parameters of these checks.
    let checks = plan
        .requires
        .iter()
        .map(|check| &check.condition)
        .filter(|check| ["dead", "newest"].contains(&check.name.as_str()));
    let known: Vec<Member> = checks
        .filter_map(|check| serde_json::from_value::<Vec<Member>>(check.with["members"].clone()).ok())
        .flatten()
        .collect();
    let unfenced = |host: &String| {
        let is_there = |member: &&Member| plan.cluster.host_of_member(member).is_some_and(|home| home.name == *host);
        let mut members: BTreeSet<Id> = known.iter().filter(is_there).map(|member| member.id).collect();
        members.extend(plan.baseline.model.on_host(host).and_then(|member| member.id));
        UnfencedHost { host: host.clone(), members: members.into_iter().collect(), removed: false }
    };
    plan.dead.iter().map(unfenced).collect()
}

/// The host of the member that the call removes, if that host was unreachable and is not declared dead.
fn find_unfenced_removal(plan: &Plan, call: &PlannedCall) -> Option<UnfencedHost> {
    let member = plan.baseline.model.find(call.effects().removed_member()?).ok()??;
    let host = member.host.as_ref()?;
    let is_fenced = plan.calls().any(|(_, call)| is_fence(call) && call.host.as_ref() == Some(host));
    let is_known = is_fenced || plan.dead.contains(host) || was_inspected(plan, host);
    (!is_known).then(|| UnfencedHost { host: host.clone(), members: member.id.into_iter().collect(), removed: true })
}

/// Returns the removed member's host if the run finished, and the host was inspected or declared dead.
fn find_confirmed_removals(plan: &Plan, state: &State) -> Vec<String> {
    let is_removal = matches!(plan.runbook.as_str(), "remove-member" | "replace-member");
    let named = plan.parameters.get("member").and_then(Value::as_str);
    let named = named.filter(|_| is_removal && state.ended == Some(RunOutcome::Done)).map(str::to_owned);
    named.filter(|host| plan.dead.contains(host) || was_inspected(plan, host)).into_iter().collect()
}

/// Whether the planner inspected the host of a removed member. If it could not, built-in runbooks suggest
/// `remove-member` as a next step. Journals of released versions record this in no other way.
fn was_inspected(plan: &Plan, host: &str) -> bool {
    let later = etcdops("remove-member").arg(host).to_string();
    let is_left_for_later = plan.summary.next_steps.iter().any(|step| step.command.as_ref() == Some(&later));
    plan.baseline.services.contains_key(host) || plan.has_complete_summary() && !is_left_for_later
}
