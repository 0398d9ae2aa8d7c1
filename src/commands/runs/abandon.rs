//! `runs abandon`: gives a run up. Removes its markers, starts etcd that it had stopped only for a while, and lists what else it leaves, with the
//! commands that remove it.

mod control_plane;
mod restart;

use self::restart::Restarts;
use super::{changed_settings, find};
use crate::base::hint::{Hint, etcdops};
use crate::base::quote::quote;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::{Id, Member};
use crate::cluster::runs::summary::RestoreRevert;
use crate::connect::RealTransport;
use crate::engine::plan::types::CALL_TIMEOUT;
use crate::engine::run::confirmation::{Question, QuestionKind};
use crate::engine::run::journal::FileJournal;
use crate::engine::run::left_behind;
use crate::engine::run::other_run::suggest_revert;
use crate::engine::run::store::StoredRun;
use crate::observe::{Depth, observe};
use crate::procedures::health::leftovers;
use crate::session::act::manual::{ServiceStates, list_manual_commands};
use crate::session::backups::pins;
use crate::session::input::confirm::confirm;
use crate::session::runs::RunLocation;
use crate::session::runs::abandon::{
    StaleMarkers, clear_markers, clear_stale_markers, describe_due_hooks, record_abandonment,
};
use crate::session::runs::adopt::{self, AdoptedRun};
use crate::session::runs::cleanup::offer_cleanup;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure, runs};
use crate::step::Effects;
use crate::transport::Transport;
use crate::ui::runs_view::{self, RunStanding};

pub(super) async fn abandon(context: &Context, run: &str, from: Option<&str>, yes: bool) -> Result<Exit, Failure> {
    let as_given = RunLocation { name: run.to_owned(), from: from.map(str::to_owned) };
    let RunLocation { name, from } = if from.is_none() && context.runs().find(run).is_err() {
        let runs = runs::load_selected_cluster_runs(context).await;
        runs::find_remote_run(&runs, run).map_or(Ok(as_given), runs::locate_inactive_run)?
    } else {
        as_given
    };
    let run = name.as_str();
    let from = from.as_deref();

    let run = match from {
        None => match find(context, Some(run)) {
            Ok(stored) => AdoptedRun::from_local(stored),
            Err(failure) => {
                let hint = Hint::when(
                    "if it was started on another machine",
                    etcdops("runs abandon").placeholder("RUN").arg("--from").placeholder("HOST"),
                );
                return super::unrecorded::release_pin(context, run, yes).await?.ok_or_else(|| failure.hint(hint));
            }
        },
        Some(host) => {
            let (settings, transport) = context.load_and_connect().await?;
            let run = adopt::parse_full_run_id(run)?;
            let Some(adopted) = adopt::find_run(context, &run, host, &settings.cluster, &transport).await? else {
                return super::unrecorded::abandon(context, &run, host, &settings.cluster, &transport, yes).await;
            };
            adopted
        }
    };

    let stored = &run.stored;
    let state = runs_view::determine_standing(&stored.state);
    if matches!(state, RunStanding::Done | RunStanding::Refused) {
        pins::release(context, &stored.plan).await;
        if clear_stale_markers(context, stored).await? == StaleMarkers::NotFound {
            context.ui.info(&format!("Run {} has already finished. Nothing to abandon.", stored.id));
        }
        return Ok(Exit::Done);
    }

    adopt::refuse_if_running(stored)?;
    let settings = context.settings_for_run(&stored.plan.cluster).await?;
    let transport = context.connect(&settings).await?;
    if from.is_none()
        && let Some(later) = adopt::find_remote_completion(&run, &transport).await?
    {
        pins::release(context, &stored.plan).await;
        context.ui.info(&adopt::describe_remote_completion(&later));
        return Ok(Exit::Done);
    }

    let restarts = Restarts::find(stored, &transport).await;
    confirm_abandon(context, stored, &restarts, yes).await?;
    if from.is_none() {
        // Checked again: the operator may have taken minutes to answer.
        adopt::refuse_if_continued_elsewhere(&run, &transport).await?;
    }

    let journal = run.open_journal()?;
    complete_abandonment(context, &settings, &transport, stored, &restarts, yes, journal).await
}

/// Asks for a typed confirmation: the run can never be resumed, and what it holds stays.
async fn confirm_abandon(context: &Context, stored: &StoredRun, restarts: &Restarts, yes: bool) -> Result<(), Failure> {
    let name = &stored.plan.cluster.name;
    let mut detail: Vec<String> = left_behind::describe_unknown_outcomes(stored)
        .into_iter()
        .map(|call| format!("Outcome unknown: {call}"))
        .collect();
    let stopped = restarts.hosts();
    for left in left_behind::find_leftovers(&stored.plan, &stored.state) {
        let is_started = left.call.host.as_ref().is_some_and(|host| stopped.contains(&host.as_str())) && left.is_hold;
        let what = if is_started || control_plane::is_start(left.probe_call) {
            "Will be reverted"
        } else {
            "Will not be reverted"
        };
        detail.push(format!("{what}: {}", left.text()));
    }
    detail.extend(describe_due_hooks(context, stored).iter().map(|hook| format!("Will be run: {hook}")));
    detail.push("An abandoned run cannot be resumed.".to_owned());
    let question = Question {
        text: format!("Abandon run {} ({}) on cluster {name}?", stored.id, stored.plan.title),
        detail,
        kind: QuestionKind::Typed(name.clone()),
    };
    confirm(context, &question, yes, "nothing was changed").await
}

async fn complete_abandonment(
    context: &Context,
    settings: &Settings,
    transport: &RealTransport,
    stored: &StoredRun,
    restarts: &Restarts,
    yes: bool,
    mut journal: FileJournal,
) -> Result<Exit, Failure> {
    let ui = &context.ui;
    let mut stored = stored.clone();
    // Commands that the inventory no longer has are missing from the suggestions below.
    let _gone = stored.plan.cluster.restore_omitted_commands(&settings.cluster);
    let stored = &stored;

    if !stored.state.abandoned {
        record_abandonment(context, settings, stored, &mut journal, &stored.plan.dead, transport).await?;
    }

    let cluster = &mut stored.plan.cluster.clone();
    // The run has never locked the hosts that it declared dead.
    cluster.hosts.retain(|host| !stored.plan.dead.contains(&host.name));
    let all: Vec<&Host> = cluster.hosts.iter().collect();
    let (cleared, left) = tokio::join!(
        clear_markers(cluster, &stored.id, transport, None),
        leftovers::ask(&all, transport, CALL_TIMEOUT)
    );
    ui.info(&format!("Abandoned run {}.", stored.id));

    control_plane::start(context, stored, transport).await;
    report_manual_steps(context, stored);
    report_fenced_hosts(context, stored, &left);
    changed_settings::report(context, stored, transport).await;
    report_unfinished_members(context, stored, transport).await;

    // A host that does not respond keeps its marker, and must not keep etcd stopped on the others.
    let started = restarts.run(context, settings, transport).await;
    pins::release(context, &stored.plan).await;
    if let (Err(_), Err(uncleared)) = (&started, &cleared) {
        ui.warn(&uncleared.one_line());
    }
    started?;
    cleared?;

    if let Err(failure) = offer_cleanup(context, settings, transport, &stored.id, yes).await {
        for file in left_behind::find_leftover_files(&stored.plan, &stored.state) {
            ui.warn(&format!("{} may still have {}", file.host, file.path));
        }
        ui.warn(&format!("failed to search for old data: {}", failure.message));
    }
    Ok(Exit::Done)
}

/// Reports members that the run has added and that do not vote yet.
async fn report_unfinished_members(context: &Context, stored: &StoredRun, transport: &dyn Transport) {
    let cluster = &stored.plan.cluster;
    let added = added_members(stored);
    if added.is_empty() {
        return;
    }
    let observed = observe(cluster, transport, cluster.call_timeout, Depth::Brief).await;
    let members = observed.members.iter().filter_map(|state| state.member.as_ref());
    for member in members.filter(|member| added.contains(&member.id)) {
        if let Some((left, hint)) = unfinished_member(member, cluster) {
            context.ui.warn(&left);
            context.ui.hint(hint);
        }
    }
}

fn added_members(stored: &StoredRun) -> Vec<Id> {
    let adds = stored.plan.steps.iter().flat_map(|step| {
        let calls = step.calls.iter().filter(|call| call.effects().adds_member());
        calls.filter_map(|call| stored.state.call(&step.path, call.host.as_deref()))
    });
    adds.filter_map(|call| call.output()?.get("id")?.as_str()?.parse().ok()).collect()
}

/// What is unfinished about an added member, and how to finish or undo it. `None`: nothing is.
fn unfinished_member(member: &Member, cluster: &ClusterConfig) -> Option<(String, Hint)> {
    let id = member.id;
    let host = cluster.host_of_member(member).map(|host| &host.name);
    let place = host.map_or_default(|host| format!(" on {}", quote(host)));
    let (what, first) = match (member.has_started(), member.learner) {
        (true, false) => return None,
        (true, true) => ("is still a learner", etcdops("promote-member").arg(id)),
        (false, learner) => (
            if learner {
                "is a learner that has never started"
            } else {
                "is a voter that has never started, so it counts as down"
            },
            match host {
                Some(host) => etcdops("add-member").arg(host),
                None => etcdops("add-member").placeholder("HOST"),
            },
        ),
    };
    Some((
        format!("the new member {id}{place} {what}"),
        Hint::when("to finish adding it", first)
            .otherwise(Hint::when("to remove it", etcdops("remove-member").arg(id))),
    ))
}

/// Reports the hosts that the run has fenced: etcd stays stopped there, also at the next boot.
fn report_fenced_hosts(context: &Context, stored: &StoredRun, left: &[leftovers::HostLeftovers]) {
    let ui = &context.ui;
    let own = left_behind::fenced_hosts(&stored.plan, &stored.state);
    let fenced =
        left.iter().filter(|(host, left)| own.contains(host.as_str()) && left.as_ref().is_ok_and(|left| left.fenced));
    let fenced: Vec<&str> = fenced.map(|(host, _)| host.as_str()).collect();
    if !fenced.is_empty() {
        let hosts = fenced.join(", ");
        ui.warn(&format!("etcd is stopped and fenced on {hosts}, and will not start by itself"));
        ui.suggest_next_step(&advise_on_fences(stored));
    }
}

fn advise_on_fences(stored: &StoredRun) -> Hint {
    let list_options = etcdops("recover");
    let start = etcdops("recover").arg("--start");

    if let Some(revert) = stored.summary().progress.revert.filter(|revert| *revert != RestoreRevert::Abandon) {
        return suggest_revert(revert, list_options.clone()).or(Hint::when("see other options", list_options));
    }

    let restores = stored.plan.has_effect(Effects::stages_data);
    if restores && left_behind::has_replaced_cluster(&stored.plan, &stored.state) {
        return Hint::when("to see all options, including the data from before the run", list_options)
            .otherwise(Hint::when("to start with the restored data", start));
    }

    Hint::when("to start the members unchanged", start)
        .otherwise(Hint::when("to see other options", list_options))
        .otherwise(Hint::when("to rejoin a host that was removed", etcdops("add-member")))
}

fn report_manual_steps(context: &Context, stored: &StoredRun) {
    let ui = &context.ui;
    for step in left_behind::find_release_steps(&stored.plan, &stored.state) {
        for call in step.calls.iter().filter(|call| call.effects().note().is_none() && !control_plane::is_start(call)) {
            let place = call.host.as_ref().map_or_else(String::new, |host| format!("{host}: "));
            ui.warn(&format!("manual cleanup needed: {place}{}", call.describe));
            for command in list_manual_commands(&stored.plan, step, call, &ServiceStates::new()) {
                ui.eprint(&format!("    {}", command.replace('\n', "\n    ")));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_addition_is_reported_with_both_options() {
        let entry = crate::cluster::inventory::ClusterEntry::empty("c");
        let cluster = ClusterConfig { hosts: vec![Host::named("etcd-4")], ..entry.config };
        let told = |name: &str, learner| {
            let member = Member {
                id: Id(0xa4),
                name: name.to_owned(),
                peer_urls: vec!["http://etcd-4:2380".to_owned()],
                client_urls: Vec::new(),
                learner,
            };
            unfinished_member(&member, &cluster).map(|(left, hint)| (left, hint.to_string()))
        };
        let (left, hint) = told("", true).unwrap();
        assert_eq!(left, "the new member a4 on etcd-4 is a learner that has never started");
        assert_eq!(hint, "to finish adding it: etcdops add-member etcd-4\nto remove it: etcdops remove-member a4");
        assert!(told("", false).unwrap().0.contains("counts as down"));
        assert!(told("etcd-4", true).unwrap().1.contains("promote-member a4"));
        assert_eq!(told("etcd-4", false), None);
    }
}
