//! Derives the summary of a run from its plan and its state.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::left_behind;
use super::state::{CallState, State, TimeRange};
use crate::base::hint::etcdops;
use crate::base::id::RunId;
use crate::cluster::description::Aspect;
use crate::cluster::member::{Id, Member};
use crate::cluster::runs::summary::{
    Changes, Effect, Progress, REPAIR_RUNBOOK, RestoreRevert, RunBackup, RunOutcome, RunSummary, SCHEMA, UnfencedHost,
};
use crate::engine::plan::types::{Plan, PlannedCall, StepCall};
use crate::step::effects::{
    BackupEffect, DataEffect, DependentEffect, FileEffect, Replacement, ServiceEffect, SettingsEffect,
};
use crate::step::{Effects, Risk};

pub fn summarize_run(plan: &Plan, state: &State) -> RunSummary {
    let TimeRange { first: began, last } = state.time_range.unwrap_or_default();

    // A recovery does not depend on the members that were up.
    let needed_hosts = if plan.is_recovery() {
        Vec::new()
    } else {
        let up = plan.baseline.model.members.iter().filter(|member| member.up);
        up.filter_map(|member| member.host.clone()).collect()
    };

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
        needed_hosts,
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
            revert: find_restore_revert(plan, state),
        },
        changes: collect_changes(plan, state),
    }
}

/// An operator who interrupts the restore of a serving cluster has probably started it by mistake.
fn find_restore_revert(plan: &Plan, state: &State) -> Option<RestoreRevert> {
    let restores_serving_cluster =
        plan.is_recovery() && plan.has_effect(Effects::stages_data) && plan.baseline.model.has_quorum();
    let is_open = !state.abandoned && state.ended != Some(RunOutcome::Done);
    if !state.stopping || !state.changes_began || !is_open || !restores_serving_cluster {
        return None;
    }

    let has_started =
        |is_wanted: fn(&Effects) -> bool| state.started_calls(plan).any(|(_, call)| is_wanted(call.effects()));
    let has_deleted = has_started(|effects| effects.data == Some(DataEffect::DeletesDataDir));
    if has_deleted || has_started(|effects| effects.backups == Some(BackupEffect::MovesOldData)) {
        return Some(RestoreRevert::RestoreOldData);
    }
    if has_started(Effects::is_plain_start) {
        return Some(RestoreRevert::SaveOldData);
    }
    if has_started(|effects| effects.rebuilds_cluster() || effects.displaces_files()) {
        return plan.baseline.model.cluster_id.map(|cluster| RestoreRevert::PutBack { cluster });
    }

    let holds_nothing = left_behind::find_leftovers(plan, state).is_empty();
    Some(if holds_nothing { RestoreRevert::Abandon } else { RestoreRevert::Start })
}

/// A call that is done.
struct FinishedCall<'a> {
    call: &'a PlannedCall,
    output: &'a Value,
}

fn collect_changes(plan: &Plan, state: &State) -> Changes {
    let started: Vec<StepCall<'_>> = state.started_calls(plan).collect();
    let finished = list_finished_calls(plan, state);

    let mut effects = collect_effects(plan, &started);
    if is_half_replaced(plan, state) {
        effects.retain(|effect| *effect != Effect::ReplacesData);
    }

    let restored = if effects.contains(&Effect::ReplacesData) {
        plan.parameters.get("backup").and_then(Value::as_str).map(str::to_owned)
    } else {
        None
    };
    let backup = finished.iter().rev().find_map(extract_backup);

    let mut unfenced = list_dead_hosts(plan, state);
    unfenced.extend(started.iter().filter_map(|(_, call)| find_unfenced_removal(plan, call)));

    let makes_members = plan.has_effect(Effects::adds_member) || effects.iter().any(Effect::rewrites_history);
    let joined = if makes_members { list_hosts(&finished, PlannedCall::starts_member) } else { Vec::new() };
    let departed = list_hosts(&finished, |call| is_departure(plan, call));

    let mut settled = list_hosts(&finished, is_fence);
    settled.extend(find_confirmed_removal(plan, state));

    let repaired = find_repaired_host(plan).filter(|_| has_started_changes(plan, state));
    let rearmed = list_rearmed_runs(plan);
    let rewritten = Some(collect_rewritten(&started));
    Changes { effects, restored, backup, unfenced, joined, settled, departed, repaired, rearmed, rewritten }
}

fn collect_rewritten(started: &[StepCall<'_>]) -> BTreeMap<String, BTreeSet<Aspect>> {
    let mut rewritten: BTreeMap<String, BTreeSet<Aspect>> = BTreeMap::new();
    for (_, call) in started {
        let aspects = list_aspects(call.effects());
        if let Some(host) = call.host.as_ref().filter(|_| !aspects.is_empty()) {
            rewritten.entry(host.clone()).or_default().extend(aspects);
        }
    }
    rewritten
}

/// The parts of a host's description that a call may change.
fn list_aspects(effects: &Effects) -> Vec<Aspect> {
    let mut aspects = match effects.settings {
        None | Some(SettingsEffect::SetsLogLevel) => Vec::new(),
        Some(SettingsEffect::Configures { .. } | SettingsEffect::Overrides(_) | SettingsEffect::Applies) => {
            vec![Aspect::Settings]
        }
        // An upgrade renames the settings that the new version has renamed.
        Some(SettingsEffect::InstallsVersion(_)) => vec![Aspect::Version, Aspect::Settings],
        Some(SettingsEffect::WritesTlsFiles { .. } | SettingsEffect::RenewsCertificates) => vec![Aspect::Certificates],
    };
    if effects.displaces_files() || effects.rebuilds_cluster() || effects.files == Some(FileEffect::ChangesOwner) {
        aspects.push(Aspect::Directories);
    }
    aspects
}

/// Whether a step may have changed the cluster or a host. Hooks and backups do not count.
pub fn has_started_changes(plan: &Plan, state: &State) -> bool {
    let mut attempted = plan.calls().filter(|(step, call)| state.was_ever_attempted(&step.path, call));
    attempted.any(|(step, call)| step.risk > Risk::ReadOnly && !call.effects().is_confined_to_backup_store())
}

fn find_repaired_host(plan: &Plan) -> Option<String> {
    let member = plan.parameters.get("member").filter(|_| plan.runbook == REPAIR_RUNBOOK)?.as_str()?;
    plan.baseline.model.find(member).ok()??.host.clone()
}

fn list_rearmed_runs(plan: &Plan) -> Vec<RunId> {
    if !plan.has_effect(|effects| effects.dependents == Some(DependentEffect::RearmsRepair)) {
        return Vec::new();
    }
    let runs = plan.parameters.get("runs").and_then(Value::as_array).into_iter().flatten();
    runs.filter_map(|run| run.as_str()?.parse().ok()).collect()
}

fn list_finished_calls<'a>(plan: &'a Plan, state: &'a State) -> Vec<FinishedCall<'a>> {
    let mut finished = Vec::new();
    for (step, call) in plan.calls() {
        if let Some(output) = state.call(&step.path, call.host.as_deref()).and_then(CallState::output) {
            finished.push(FinishedCall { call, output });
        }
    }
    finished
}

/// The hosts of the matching calls, sorted and without duplicates.
fn list_hosts(finished: &[FinishedCall<'_>], is_wanted: impl Fn(&PlannedCall) -> bool) -> Vec<String> {
    let calls = finished.iter().map(|finished| finished.call).filter(|call| is_wanted(call));
    let hosts: BTreeSet<String> = calls.filter_map(|call| call.host.clone()).collect();
    hosts.into_iter().collect()
}

/// Whether the call fences a host that is not meant to return to the cluster.
fn is_departure(plan: &Plan, call: &PlannedCall) -> bool {
    let effects = call.effects();
    if effects.fences_side() {
        return true;
    }

    let disables_unit = matches!(effects.service, Some(ServiceEffect::Stops { disable: true, .. }));
    effects.fences_member() && (disables_unit || is_abandoned(plan, call))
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

fn extract_backup(FinishedCall { call, output }: &FinishedCall<'_>) -> Option<RunBackup> {
    if !call.effects().takes_snapshot() || output["suspect"] == true {
        return None;
    }
    Some(RunBackup { name: output["name"].as_str()?.to_owned(), path: output["path"].as_str()?.to_owned() })
}

/// Whether a recovery leaves the call's host out on purpose.
fn is_abandoned(plan: &Plan, call: &PlannedCall) -> bool {
    let lists_host = |hosts: &Vec<Value>| hosts.iter().any(|host| host.as_str() == call.host.as_deref());
    let without = plan.parameters.get("without").and_then(Value::as_array);
    let members = plan.parameters.get("members").and_then(Value::as_array);

    let is_excluded = without.is_some_and(lists_host);
    let is_not_restored = plan.parameters.contains_key("backup") && members.is_some_and(|hosts| !lists_host(hosts));
    is_excluded || is_not_restored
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

    let known = list_members_on_disk(plan);
    plan.dead.iter().map(|host| describe_dead_host(plan, host, &known)).collect()
}

/// If no member responded, the member list from the data directories is only in the parameters of these checks.
fn list_members_on_disk(plan: &Plan) -> Vec<Member> {
    let mut members = Vec::new();
    for check in &plan.requires {
        let condition = &check.condition;
        if ["dead", "newest"].contains(&condition.name.as_str())
            && let Ok(listed) = serde_json::from_value::<Vec<Member>>(condition.with["members"].clone())
        {
            members.extend(listed);
        }
    }
    members
}

fn describe_dead_host(plan: &Plan, host: &str, known: &[Member]) -> UnfencedHost {
    let is_on_host = |member: &&Member| plan.cluster.host_of_member(member).is_some_and(|home| home.name == host);
    let mut members: BTreeSet<Id> = known.iter().filter(is_on_host).map(|member| member.id).collect();
    members.extend(plan.baseline.model.on_host(host).and_then(|member| member.id));

    UnfencedHost { host: host.to_owned(), members: members.into_iter().collect(), removed: false }
}

/// The host of the member that the call removes, if that host was unreachable and is not declared dead.
fn find_unfenced_removal(plan: &Plan, call: &PlannedCall) -> Option<UnfencedHost> {
    let member = plan.baseline.model.find(call.effects().removed_member()?).ok()??;
    let host = member.host.as_ref()?;

    let is_fenced = plan.calls().any(|(_, call)| is_fence(call) && call.host.as_ref() == Some(host));
    if is_fenced || plan.dead.contains(host) || was_inspected(plan, host) {
        return None;
    }
    Some(UnfencedHost { host: host.clone(), members: member.id.into_iter().collect(), removed: true })
}

/// Returns the removed member's host if the run finished, and the host was inspected or declared dead.
fn find_confirmed_removal(plan: &Plan, state: &State) -> Option<String> {
    let is_removal = matches!(plan.runbook.as_str(), "remove-member" | "replace-member");
    if !is_removal || state.ended != Some(RunOutcome::Done) {
        return None;
    }

    let host = plan.parameters.get("member")?.as_str()?.to_owned();
    let is_confirmed = plan.dead.contains(&host) || was_inspected(plan, &host);
    is_confirmed.then_some(host)
}

/// Whether the planner inspected the host of a removed member. If it could not, built-in runbooks suggest
/// `remove-member` as a next step. Journals of released versions record this in no other way.
fn was_inspected(plan: &Plan, host: &str) -> bool {
    if plan.baseline.services.contains_key(host) {
        return true;
    }

    let later = etcdops("remove-member").arg(host).to_string();
    let is_left_for_later = plan.summary.next_steps.iter().any(|step| step.command.as_ref() == Some(&later));
    plan.has_complete_summary() && !is_left_for_later
}
