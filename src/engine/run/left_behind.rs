//! What a run has left behind: unreleased holds, fences, files, and calls with an unknown outcome.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::pause;
use super::state::{CallState, State};
use super::store::StoredRun;
use crate::base::humanize::and_list;
use crate::engine::event::RunOutcome;
use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep, StepCall};
use crate::step::effects::{BackupEffect, DataEffect, DependentEffect, FileEffect, ServiceEffect, SettingsEffect};

/// A hold or a fence that may still be in effect.
pub struct Leftover<'a> {
    pub step: &'a PlannedStep,
    /// The call that acquired the hold or set the fence.
    pub call: &'a PlannedCall,
    /// The call whose probe shows whether it is still in effect.
    pub probe_call: &'a PlannedCall,
    /// For a hold, `probe_call` is the release, so "done" means that nothing is left. For a fence, "done" means that it
    /// remains.
    pub is_hold: bool,
    /// The call is known to have taken effect.
    is_certain: bool,
}

impl Leftover<'_> {
    /// For example, `etcd is stopped on etcd-2`.
    pub fn text(&self) -> String {
        append_hosts(&self.describe_state(), self.call.host.as_slice())
    }

    fn describe_state(&self) -> String {
        let effects = self.call.effects();
        let (is, are) = if self.is_certain { ("is", "are") } else { ("may be", "may be") };
        match (effects.service, &effects.settings, effects.dependents) {
            (Some(ServiceEffect::Stops { fence: true, .. }), ..) => format!("etcd {is} stopped and fenced"),
            (Some(ServiceEffect::Stops { .. }), ..) => format!("etcd {is} stopped"),
            (_, Some(SettingsEffect::Overrides(temporary)), _) => {
                format!("the {} override {is} in effect", temporary.name)
            }
            (.., Some(DependentEffect::Freezes { .. })) => format!("configuration management {is} frozen"),
            (.., Some(DependentEffect::StopsClients)) => format!("clients {are} stopped"),
            (.., Some(DependentEffect::StopsControlPlane)) => format!("the control plane {is} stopped"),
            _ => format!("a temporary change ({}) {is} in effect", self.call.describe),
        }
    }
}

fn append_hosts(state: &str, hosts: &[String]) -> String {
    if hosts.is_empty() { state.to_owned() } else { format!("{state} on {}", and_list(hosts)) }
}

/// One sentence for each state, with all hosts that are in it.
pub fn describe_together<'l>(leftovers: impl IntoIterator<Item = &'l Leftover<'l>>) -> Vec<String> {
    let mut hosts_by_state: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for leftover in leftovers {
        hosts_by_state.entry(leftover.describe_state()).or_default().extend(leftover.call.host.clone());
    }
    hosts_by_state.into_iter().map(|(state, hosts)| append_hosts(&state, &Vec::from_iter(hosts))).collect()
}

pub fn describe_leftovers(plan: &Plan, state: &State) -> Vec<String> {
    describe_together(&find_leftovers(plan, state))
}

pub fn find_leftovers<'a>(plan: &'a Plan, state: &'a State) -> Vec<Leftover<'a>> {
    let mut found = Vec::new();
    for (acquire, release) in find_unreleased_holds(plan, state) {
        for call in acquire.calls.iter().filter(|call| !is_skipped_freeze(plan, call)) {
            found.push(Leftover {
                step: acquire,
                call,
                probe_call: release.calls.iter().find(|back| back.host == call.host).unwrap_or(call),
                is_hold: true,
                is_certain: state.is_call_done(&acquire.path, call),
            });
        }
    }

    for (step, call) in find_active_fences(plan, state) {
        let is_certain = state.is_call_done(&step.path, call);
        found.push(Leftover { step, call, probe_call: call, is_hold: false, is_certain });
    }
    found
}

/// A freeze does nothing on a host without `freeze` commands.
fn is_skipped_freeze(plan: &Plan, call: &PlannedCall) -> bool {
    let host = call.host.as_deref().and_then(|name| plan.cluster.host(name));
    call.effects().freezes() && host.is_some_and(|host| host.freeze.is_none())
}

/// The fencing calls that an unfinished run has started, on hosts where it has not started etcd since.
fn find_active_fences<'a>(plan: &'a Plan, state: &State) -> Vec<StepCall<'a>> {
    if state.abandoned || state.ended == Some(RunOutcome::Done) {
        return Vec::new();
    }

    let mut found: Vec<StepCall<'_>> = Vec::new();
    for (step, call) in state.started_calls(plan).filter(|(_, call)| call.host.is_some()) {
        match call.effects().service {
            Some(ServiceEffect::Stops { fence: true, .. }) => found.push((step, call)),
            Some(ServiceEffect::Starts { .. } | ServiceEffect::StartsAlone) => {
                found.retain(|(_, fenced)| fenced.host != call.host);
            }
            _ => {}
        }
    }
    found
}

/// The hosts on which a run has fenced etcd, or may have. The fence may have been lifted since.
pub fn fenced_hosts<'a>(plan: &'a Plan, state: &State) -> BTreeSet<&'a str> {
    let stops = plan.calls().filter(|(_, call)| call.effects().fences_member());
    let begun = stops.filter(|(step, call)| state.call(&step.path, call.host.as_deref()).is_some());
    begun.filter_map(|(_, call)| call.host.as_deref()).collect()
}

/// The configuration files that a run may have changed, keyed by host and path. The value is the diff, or `None` if
/// other changes depend on it, so that restoring the old file may be unsafe.
pub fn changed_settings<'a>(plan: &'a Plan, state: &'a State) -> BTreeMap<(&'a str, &'a str), Option<&'a str>> {
    let members_changed = state.started_calls(plan).any(|(_, call)| call.effects().changes_member_list());

    let mut found = BTreeMap::new();
    for (step, call) in state.started_calls(plan) {
        let Some(SettingsEffect::Configures { is_self_contained }) = call.effects().settings else { continue };
        let Some(host) = call.host.as_deref() else { continue };
        let Some(recorded) = state.call(&step.path, Some(host)) else { continue };
        // If the call has not finished, use the files that it was about to write.
        let Some(output) = recorded.output().or(recorded.before.as_ref()) else { continue };

        let can_restore = is_self_contained && !members_changed;
        let diff = if can_restore { output["diff"].as_str() } else { None };
        for path in output["files"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            // No single diff describes a file that was changed twice.
            found.entry((host, path)).and_modify(|first| *first = None).or_insert(diff);
        }
    }
    found
}

/// The reasons why this run blocks others until it is resumed or abandoned: holds, fences, calls that may still take
/// effect, a manual step, or a partly recovered cluster.
pub fn list_blockers(plan: &Plan, state: &State) -> Vec<String> {
    if !state.changes_began || state.abandoned || state.ended == Some(RunOutcome::Done) {
        return Vec::new();
    }

    // Other holds may end earlier, because their hosts have a timer.
    let (freezes, others): (Vec<_>, Vec<_>) =
        find_leftovers(plan, state).into_iter().partition(|leftover| leftover.call.effects().freezes());
    let mut found = describe_together(&others);
    for text in describe_together(&freezes) {
        found.push(format!("{text} until the run is resumed"));
    }

    for call in describe_calls_in_doubt(plan, state) {
        found.push(format!("outcome unknown: {call}"));
    }
    if let Some(text) = pause::find_instruction(plan, state) {
        found.push(format!("waiting for a manual step: {text}"));
    }

    if found.is_empty() && has_replaced_cluster(plan, state) {
        found.push("the cluster is only partly recovered".to_owned());
    }
    found
}

fn find_replacing_calls(plan: &Plan) -> impl Iterator<Item = StepCall<'_>> {
    plan.calls().filter(|(_, call)| call.effects().rebuilds_cluster())
}

/// Whether the plan replaces the cluster with a restored or rebuilt one.
pub fn replaces_cluster(plan: &Plan) -> bool {
    find_replacing_calls(plan).next().is_some()
}

/// Whether a recovery has started to replace the cluster.
pub fn has_replaced_cluster(plan: &Plan, state: &State) -> bool {
    find_replacing_calls(plan).any(|(step, call)| state.is_call_started(&step.path, call))
}

/// Whether the run has started to replace the data or to bootstrap a new cluster.
pub fn may_have_changed_cluster_id(plan: &Plan, state: &State) -> bool {
    plan.calls().any(|(step, call)| plan.replacement(step, call).is_some() && state.is_call_started(&step.path, call))
}

/// Whether a recovery has yet to start replacing the cluster.
pub fn will_replace_cluster(plan: &Plan, state: &State) -> bool {
    replaces_cluster(plan) && !has_replaced_cluster(plan, state)
}

/// Whether a recovery has yet to replace the cluster and expects no member to serve, because it started without quorum
/// or has stopped all members.
pub fn expects_cluster_down(plan: &Plan, state: &State) -> bool {
    let fences: Vec<StepCall<'_>> = plan.calls().filter(|(_, call)| call.effects().fences_member()).collect();
    let has_stopped_all = !fences.is_empty() && fences.iter().all(|(step, call)| state.is_call_done(&step.path, call));

    will_replace_cluster(plan, state) && (has_stopped_all || !plan.baseline.model.has_quorum())
}

/// What takes up space on hosts: the run's own files, and old data that was moved aside.
pub fn describe_leftover_data(plan: &Plan, state: &State) -> Vec<String> {
    let mut lines = Vec::new();
    for LeftoverFile { host, path } in find_leftover_files(plan, state) {
        lines.push(format!("{host}: {path}"));
    }

    let mut moved_aside: Vec<&PlannedCall> = Vec::new();
    for (step, call) in state.started_calls(plan) {
        if moves_data_aside(call) {
            moved_aside.push(call);
        } else if call.effects().backups == Some(BackupEffect::MovesOldData) && state.is_call_done(&step.path, call) {
            moved_aside.retain(|earlier| earlier.host != call.host);
        }
    }
    lines.extend(moved_aside.into_iter().map(describe_with_host));
    lines
}

fn moves_data_aside(call: &PlannedCall) -> bool {
    let effects = call.effects();
    matches!(effects.data, Some(DataEffect::Restores { .. }))
        || matches!(effects.files, Some(FileEffect::MovesAside(_)))
}

/// A temporary file or staging directory on a host.
#[derive(Debug, PartialEq, Eq)]
pub struct LeftoverFile {
    pub host: String,
    pub path: String,
}

/// The temporary files that the run has not removed. Each may be as large as the database.
pub fn find_leftover_files(plan: &Plan, state: &State) -> Vec<LeftoverFile> {
    let own = format!("/{}/files/", plan.run);
    let mut files = Vec::new();
    for (step, call) in plan.calls() {
        let Some(host) = call.host.as_deref() else { continue };
        let Some(output) = state.call(&step.path, Some(host)).and_then(CallState::output) else {
            continue;
        };

        let own_file = output["path"].as_str().filter(|path| path.contains(&own));
        let effects = call.effects();
        let (path, is_gone) = match &effects.data {
            // The new data directory is in use from here on.
            Some(DataEffect::Restores { staged, .. }) => (Some(staged.as_str()), true),
            _ => (effects.staging_dir().or(own_file), effects.files == Some(FileEffect::Discards)),
        };

        let Some(path) = path else { continue };
        let file = LeftoverFile { host: host.to_owned(), path: path.to_owned() };
        if is_gone {
            files.retain(|known| *known != file);
        } else {
            files.push(file);
        }
    }
    files
}

/// The acquire and release steps of each unreleased hold, innermost first.
fn find_unreleased_holds<'a>(
    plan: &'a Plan,
    state: &'a State,
) -> impl Iterator<Item = (&'a PlannedStep, &'a PlannedStep)> {
    let holds = plan.holds().map(move |hold| (&plan.steps[hold.acquire], &plan.steps[hold.release]));
    holds.filter(move |(acquire, release)| state.has_started_call(acquire) && !state.is_done(&release.path))
}

/// The steps that would release the remaining holds.
pub fn find_release_steps<'a>(plan: &'a Plan, state: &'a State) -> Vec<&'a PlannedStep> {
    find_unreleased_holds(plan, state).map(|(_, release)| release).collect()
}

/// Calls that were started and have an unknown outcome.
pub fn describe_unknown_outcomes(stored: &StoredRun) -> Vec<String> {
    describe_calls_in_doubt(&stored.plan, &stored.state)
}

fn describe_calls_in_doubt(plan: &Plan, state: &State) -> Vec<String> {
    let in_doubt = plan.calls().filter(|(step, call)| {
        let call = state.call(&step.path, call.host.as_deref());
        call.is_some_and(CallState::is_in_doubt)
    });
    in_doubt.map(|(_, call)| describe_with_host(call)).collect()
}

pub fn describe_with_host(call: &PlannedCall) -> String {
    match &call.host {
        Some(host) => format!("{host}: {}", call.describe),
        None => call.describe.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::engine::event::CallEnd;
    use crate::engine::plan::sample;
    use crate::step::Risk;

    /// A run that has started these calls on etcd-3, each given as action, parameters and output.
    fn started_run(calls: &[(&str, Value, Value)], is_done: bool) -> (Plan, State) {
        let mut state = State::default();
        let steps = calls.iter().enumerate().map(|(number, (action, with, output))| {
            let path = number.to_string();
            let call = sample::call_with(Some("etcd-3"), action, with.clone(), action);
            let end = is_done.then(|| CallEnd::Done { output: output.clone(), already: false });
            let made = CallState { attempts: 1, before: Some(output.clone()), end, ..CallState::default() };
            state.calls.insert((path.clone(), call.host.clone()), made);
            sample::step(&path, Risk::Change, vec![call])
        });
        let plan = Plan { steps: steps.collect(), ..sample::plan() };
        (plan, state)
    }

    #[test]
    fn settings_diff_is_dropped_once_the_run_depends_on_it() {
        let listen = json!({ "settings": { "listen-peer-urls": "http://0.0.0.0:2390" } });
        let output = json!({ "files": ["/etc/default/etcd"], "diff": "+A=1" });
        let write = |with: &Value| ("etcd.configure", with.clone(), output.clone());
        let restart = ("service.restart", json!({}), Value::Null);
        let update = ("member.update", json!({ "member": "etcd-3", "peer_url": "http://etcd-3:2390" }), Value::Null);
        let join = json!({ "state": "existing", "initial_cluster": "etcd-3=http://etcd-3:2380" });
        for (calls, change) in [
            (vec![write(&listen), restart.clone()], Some("+A=1")),
            (vec![write(&listen), restart, update], None),
            (vec![write(&join)], None),
            (vec![write(&listen), write(&listen)], None),
        ] {
            for is_done in [true, false] {
                let (plan, state) = started_run(&calls, is_done);
                let found = changed_settings(&plan, &state);
                assert_eq!(found, BTreeMap::from([(("etcd-3", "/etc/default/etcd"), change)]), "{calls:?}");
            }
        }
        let (plan, _) = started_run(&[write(&listen)], true);
        assert_eq!(changed_settings(&plan, &State::default()), BTreeMap::new(), "nothing was begun");
    }

    #[test]
    fn only_a_stop_with_a_fence_has_fenced_a_host() {
        let stop = |fence: bool| started_run(&[("service.stop", json!({ "fence": fence }), Value::Null)], true);
        let (plan, state) = stop(true);
        assert_eq!(fenced_hosts(&plan, &state), BTreeSet::from(["etcd-3"]));
        assert_eq!(fenced_hosts(&plan, &State::default()), BTreeSet::new(), "it was never begun");
        let (plan, state) = stop(false);
        assert_eq!(fenced_hosts(&plan, &state), BTreeSet::new());
    }
}
