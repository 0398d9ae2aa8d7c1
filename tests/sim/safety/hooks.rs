//! Hooks in the simulation: where they run, how they fail, and that they survive the kills and faults of the sweep.

mod failures;
mod places;

use std::collections::BTreeSet;

use etcdops::base::yaml::SourceFile;
use etcdops::cluster::hooks::HookPoint;
use etcdops::engine::event::{EventKind, RunOutcome};
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::engine::runbook::parse::parse_runbook;

use super::harness::MemoryJournal;
use super::scenarios::{self, Clusters, Scenario};
use super::tally::Tally;
use super::{SAMPLE_INTERVAL, sweep};
use crate::world::World;

const HOOKS: [(HookPoint, &str); 6] = [
    (HookPoint::BeforeRun, "silence"),
    (HookPoint::AfterRun, "unmute"),
    (HookPoint::BeforeMemberStop, "drain"),
    (HookPoint::AfterMemberStart, "enable"),
    (HookPoint::BeforeMemberJoin, "firewall"),
    (HookPoint::AfterMembershipChange, "dns"),
];

/// A hook that runs its own name as a local command, with its parameters as variables.
fn write_local_hook(point: HookPoint, name: &str) -> String {
    let host = point.has_host().then_some(("host: {type: host}", r#"HOST: "${{ host.name }}""#));
    let outcome = point.is_after().then_some(("outcome: {type: text}", r#"OUTCOME: "${{ outcome }}""#));
    let (parameters, variables): (Vec<&str>, Vec<&str>) = host.into_iter().chain(outcome).unzip();

    format!(
        "title: {name}\nparameters: {{{}}}\nsteps:\n  - {{id: call, do: {{local.run: {{argv: [{name}], env: {{{}}}}}}}}}\n",
        parameters.join(", "),
        variables.join(", ")
    )
}

fn set_hook(scenario: &mut Scenario, point: HookPoint, name: &str, text: &str) {
    let document = parse_runbook(SourceFile::new(name, text)).unwrap();
    scenario.add_runbook(name, document.runbook);
    scenario.cluster.hooks.insert(point, vec![name.to_owned()]);
}

fn add_hooks(scenario: &mut Scenario) {
    for (point, name) in HOOKS {
        set_hook(scenario, point, name, &write_local_hook(point, name));
    }
}

/// The scenario of the sweep with this label, with a hook at every point.
fn scenario(name: &str, label: &str) -> Scenario {
    let mut found =
        scenarios::build(&Catalogue::embedded(), Clusters::Typical, |it| it.name == name && it.label == label);
    let mut scenario = found.remove(0);
    add_hooks(&mut scenario);
    scenario
}

/// The commands of the hooks so far, each with its host and outcome.
fn list_hook_calls(world: &World) -> Vec<String> {
    let calls = world.local_calls().into_iter().map(|call| {
        let words: Vec<&str> = [&call.text].into_iter().chain(call.env.values()).map(String::as_str).collect();
        words.join(" ")
    });
    calls.collect()
}

/// Replays the journal with the meaning that the hooks' names have. Every change needs the silence, and every stop a
/// drained member. A run that is done has lifted the silence, and enabled each member that it has started.
pub(super) fn find_violations(journal: &MemoryJournal) -> Vec<String> {
    let records = journal.events();
    let Some(EventKind::Created { plan, .. }) = records.first().map(|record| &record.kind) else {
        return Vec::new();
    };
    if plan.hooks.is_empty() {
        return Vec::new();
    }

    let mut violations = Vec::new();
    let mut is_silenced = false;
    let mut drained = BTreeSet::new();
    let mut awaiting_enable = BTreeSet::new();

    for record in records.iter() {
        match &record.kind {
            EventKind::HookEnded { hook, error } => {
                let hook = plan.hook(hook).unwrap();
                let has_effect = error.is_none() || hook.is_optional;
                match hook.runbook.as_str() {
                    "silence" if has_effect => is_silenced = true,
                    "drain" if has_effect => drop(drained.insert(hook.host.clone())),
                    "enable" if has_effect => drop(awaiting_enable.remove(&hook.host)),
                    _ => {}
                }
            }
            EventKind::HookStarted { hook, .. } => {
                let hook = plan.hook(hook).unwrap();
                match hook.runbook.as_str() {
                    "unmute" => is_silenced = false,
                    "enable" => drop(drained.remove(&hook.host)),
                    _ => {}
                }
            }
            EventKind::CallStarted { step, host, .. } => {
                let planned = plan.calls().find(|(planned, call)| planned.path == *step && call.host == *host);
                let Some((planned, call)) = planned else { continue };

                if !is_silenced && !planned.releases_hold() {
                    violations.push(format!("{step} runs without the silence"));
                }
                let member =
                    planned.model_before.as_ref().zip(host.as_deref()).and_then(|(model, host)| model.on_host(host));
                if call.takes_member_down && member.is_some() && !drained.contains(host) {
                    violations.push(format!("{step} stops a member that is not drained"));
                }
                if call.starts_member() && drained.contains(host) {
                    awaiting_enable.insert(host.clone());
                }
            }
            EventKind::Ended { outcome: RunOutcome::Done, .. } if is_silenced || !awaiting_enable.is_empty() => {
                violations.push(format!("the run is done, with silence={is_silenced} and drained={awaiting_enable:?}"));
            }
            _ => {}
        }
    }
    violations
}

fn sweep_with_hooks(clusters: Clusters, is_wanted: impl Fn(&str, &str) -> bool) {
    let wanted = |it: &scenarios::Outline| !it.refused && is_wanted(it.name, it.label);
    let mut all = scenarios::build(&Catalogue::embedded(), clusters, wanted);
    let interval = std::env::var("ETCDOPS_SWEEP_EVERY").ok().and_then(|text| text.parse().ok());

    let tally = Tally::default();
    for (index, scenario) in all.iter_mut().enumerate() {
        add_hooks(scenario);
        sweep(scenario, index, &tally, interval.unwrap_or(SAMPLE_INTERVAL));
    }
    tally.finish(all.len());
}

#[test]
fn hooks_survive_kills_and_faults() {
    let scenarios = [
        ("restart", "of all"),
        ("stop", "of one"),
        ("replace-member", "that is alive, on another host"),
        ("recover-from-backup", "while it serves"),
        ("recover-from-survivor", "of three, the data of two lost"),
    ];
    sweep_with_hooks(Clusters::Typical, |name, label| scenarios.contains(&(name, label)));
}

mod full_sweep {
    #[test]
    fn hooks_survive_kills_and_faults_in_every_scenario() {
        super::sweep_with_hooks(super::Clusters::Rotating, |_, _| true);
    }
}
