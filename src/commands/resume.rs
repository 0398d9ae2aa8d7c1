//! `resume RUN`: continues a run after a crash, a stop or a failure; also from another bastion.

use super::act;
use super::adopt::{self, AdoptedRun};
use super::settings::Settings;
use super::{Context, Exit, Failure, inventory_change, misplaced, runs, secrets};
use crate::base::id::RunId;
use crate::cluster::host::ClusterConfig;
use crate::cluster::model::Model;
use crate::cluster::observed::{Observed, Standing};
use crate::event::{CallEnd, RunOutcome};
use crate::look::problems::name;
use crate::look::{Depth, observe};
use crate::plan::types::PlannedStep;
use crate::run::begin::{self, RunContext};
use crate::run::driver::undone_services;
use crate::run::journal::Record;
use crate::run::left;
use crate::run::lock;
use crate::run::operator;
use crate::run::state::State;
use crate::run::store::Stored;
use crate::transport::Transport;
use crate::ui::runs_view::{self, RunRow, Standing as RunStanding};

#[derive(Clone, Debug, clap::Args)]
pub struct ResumeArgs {
    /// The run: its name, the beginning of it, or its last four characters (default: the newest unfinished run)
    pub run: Option<String>,
    /// Continue from the copy of the run's record on this host (without RUN: its unfinished run)
    #[arg(long, value_name = "HOST")]
    pub from: Option<String>,
    /// If members have changed, write the new endpoints to the inventory, even if the run has ended
    #[arg(long)]
    pub write_inventory: bool,
    /// Agree to everything that remains, typed names included; overrides no refusal
    #[arg(long, short = 'y')]
    pub yes: bool,
}

pub async fn run(context: &Context, args: &ResumeArgs) -> Result<Exit, Failure> {
    let mut run = match &args.from {
        None => AdoptedRun::own(find_own(context, args).await?),
        Some(host) => {
            let (settings, transport) = context.connected().await?;
            let run = match &args.run {
                Some(run) => adopt::parse_full_name(run)?,
                None => run_of_marker(host, &transport).await?,
            };
            let adopted = adopt::find_run(context, (&run, host), &settings.cluster, &transport).await?;
            adopted.ok_or_else(|| no_record(&run, host))?
        }
    };
    let stored = &mut run.stored;
    if matches!(stored.state.ended, Some(RunOutcome::Done)) {
        if !runs::abandon::clear_old_markers(context, stored).await? {
            context.ui.say(&format!("Run {} has ended well; nothing remains to be done.", stored.id));
        }
        if args.write_inventory {
            let settings = context.settings_of(&stored.plan.cluster).await?;
            let transport = context.connect(&settings).await?;
            inventory_change::after(context, &settings, &transport, &stored.plan, true).await?;
        }
        return Ok(Exit::Done);
    }
    if stored.state.abandoned {
        return Err(Failure::refused(format!("run {} was abandoned", stored.id)).cause("nothing was changed"));
    }
    adopt::refuse_if_running(stored)?;
    let settings = context.settings_of(&stored.plan.cluster).await?;
    act::take_commands(&mut stored.plan, &settings)?;
    let transport = context.connect(&settings).await?;
    // The inventory may have been corrected since, because the run lacked something.
    let planned = std::mem::replace(&mut stored.plan.cluster, settings.cluster.clone());
    let stored = &run.stored;
    if args.from.is_none()
        && let Some(later) = adopt::ended_elsewhere(&run, &transport).await?
    {
        context.ui.say(&adopt::end_in_words(&later));
        if args.write_inventory {
            inventory_change::after(context, &settings, &transport, &later.plan, true).await?;
        }
        return Ok(Exit::Done);
    }
    let now = look_again(context, (&settings, &planned), stored, &transport).await?;
    let undone = undone_services(&stored.plan, &stored.state, &transport).await;
    let state = stored.state.when_resumed(&stored.plan, undone.iter().map(|(step, call, _)| (*step, *call)));
    if !context.ui.is_json() {
        context.ui.talk(&remaining_steps(stored, &state));
        for (_, call, saw) in &undone {
            context.ui.warn(&format!("this no longer holds, and is done again: {} ({saw})", left::on_host(call)));
        }
        let is_done = |path: &&String| state.is_done(path);
        let done: Vec<String> = stored.plan.steps.iter().map(|step| &step.path).filter(is_done).cloned().collect();
        act::show_before_consent(context, &stored.plan, (&done, now.as_ref()), args.yes);
    }
    secrets::load_for_plan(context, &stored.plan, args.from.is_some()).await?;
    context.ensure_keys_for_plan(&settings, &transport, stored).await?;
    let consent = act::obtain_consent(context, args.yes, &stored.plan, &state).await?;
    // Checked again: the operator may have taken minutes to answer.
    adopt::refuse_if_continued_elsewhere(&run, &transport).await?;
    let journal = run.open()?;
    super::visited_hosts::add(&stored.plan);
    super::unfenced::add(&stored.plan);
    let interrupt = super::signals::listen(&context.ui);
    let run_context = RunContext {
        transport: &transport,
        journal: Box::new(journal),
        renderer: act::renderer(context, &stored.events, &stored.id),
        interrupt: &interrupt,
        operator: operator::here(),
    };
    let records: Result<Vec<Record>, _> = stored.events.iter().cloned().map(Record::of).collect();
    let records = records.map_err(|error| Failure::of(Exit::Refused, &error))?;
    let ending = begin::resume(&consent, &records, args.from.clone(), run_context).await;
    act::report_ending(context, &stored.plan, &transport, ending).await?;
    inventory_change::after(context, &settings, &transport, &stored.plan, args.write_inventory).await?;
    Ok(Exit::Done)
}

/// The named run, or the newest unfinished one of the cluster that is chosen.
async fn find_own(context: &Context, args: &ResumeArgs) -> Result<Stored, Failure> {
    let store = context.runs();
    let wrong = |error: &dyn std::error::Error| {
        Failure::of(Exit::Usage, error).hint("of a run begun on another bastion: etcdops resume RUN --from HOST")
    };
    let load = |name: &str| {
        let run = store.find(name).map_err(|error| wrong(&error))?;
        store.load(&run).map_err(|error| wrong(&error))
    };
    if let Some(prefix) = &args.run {
        return load(prefix);
    }
    let rows = runs_view::rows(&store).map_err(|error| wrong(&error))?;
    for row in rows.iter().filter(|row| row.state == RunStanding::Unreadable) {
        let why = row.problem.as_deref().unwrap_or_default();
        context.ui.warn(&format!("run {} is passed over: {why}", row.id));
    }
    let mut open: Vec<&RunRow> = rows.iter().filter(|row| row.resumable || row.state == RunStanding::Running).collect();
    let has_replaced =
        |row: &RunRow| load(&row.id).is_ok_and(|run| left::may_have_changed_cluster_id(&run.plan, &run.state));
    open.retain(|row| {
        let recovery = recovery_since(&rows, row, has_replaced);
        if let Some(recovery) = recovery {
            let (run, recovery) = (&row.id, &recovery.id);
            let text = format!(
                "run {run} is passed over: it is from before the recovery {recovery}; to give it up: etcdops runs abandon {run}"
            );
            context.ui.warn(&context.ui.with_cluster_flags(&text));
        }
        recovery.is_none()
    });
    // Without an inventory no cluster is chosen.
    let chosen = context.settings().await.ok().map(|settings| settings.cluster.name);
    load(&newest(&open, chosen.as_deref())?.id)
}

/// The recovery that has replaced the run's cluster since the run began. `rows`: newest first.
fn recovery_since<'r>(rows: &'r [RunRow], run: &RunRow, has_replaced: impl Fn(&RunRow) -> bool) -> Option<&'r RunRow> {
    let is_recovery = |row: &RunRow| row.runbook.as_ref().is_some_and(|name| name.starts_with("recover-"));
    let mut later = rows.iter().take_while(|row| row.id != run.id);
    later.find(|row| row.cluster == run.cluster && is_recovery(row) && has_replaced(row))
}

fn newest<'r>(open: &[&'r RunRow], chosen: Option<&str>) -> Result<&'r RunRow, Failure> {
    let is_chosen = |row: &&&RunRow| chosen.is_none() || row.cluster.as_deref() == chosen;
    let found = open.iter().find(is_chosen);
    let other = open.iter().find(|row| found.is_none_or(|found| found.cluster != row.cluster));
    match (found, other) {
        (Some(found), None) => Ok(found),
        (Some(found), Some(_)) if chosen.is_some() => Ok(found),
        (_, Some(_)) => {
            let of =
                |row: &&RunRow| format!("{} of {}", row.id, row.cluster.as_deref().unwrap_or("an unknown cluster"));
            let text = chosen.map_or_else(
                || "runs of several clusters are unfinished".to_owned(),
                |chosen| format!("no run of {chosen} is unfinished"),
            );
            let all: Vec<String> = open.iter().map(of).collect();
            Err(Failure::usage(text).cause(format!("unfinished: {}", all.join(", "))).hint("etcdops resume RUN"))
        }
        (None, None) => Err(Failure::usage("no run to resume").hint("etcdops runs list")),
    }
}

/// The run whose marker is on the host.
async fn run_of_marker(host: &str, transport: &dyn Transport) -> Result<RunId, Failure> {
    let marker = lock::read(transport, host).await?;
    let run = marker.map(|marker| marker.run);
    run.ok_or_else(|| {
        Failure::usage(format!("{host} has no marker of a run: none is unfinished there"))
            .cause("nothing was changed")
            .hint("etcdops runs list; of a run that has ended: etcdops resume RUN --from HOST")
    })
}

/// There is nothing to resume, but its markers are still there.
fn no_record(run: &RunId, host: &str) -> Failure {
    Failure::usage(format!("neither this machine nor any host that answers has a record of run {run}"))
        .cause("it was cut off before its first change; nothing was changed")
        .hint(format!(
            "on the machine that started it: `etcdops resume {run}`; if that machine is lost: `etcdops runs abandon {run} --from {host}`"
        ))
}

/// Looks at the cluster before anything is asked: the stored plan describes it as it was. Refuses a recovery whose old cluster serves again.
/// `planned`: the inventory when the plan was made.
async fn look_again(
    context: &Context,
    (settings, planned): (&Settings, &ClusterConfig),
    stored: &Stored,
    transport: &dyn Transport,
) -> Result<Option<Model>, Failure> {
    let cluster = &stored.plan.cluster;
    if !stored.plan.locks_hosts() {
        return Ok(None);
    }
    let now = observe(cluster, transport, cluster.call_timeout, Depth::Brief).await;
    // The plan was made with the other lines, and the run itself may have changed settings that this check reads.
    let way = |cluster: &ClusterConfig, host: &str| {
        let host = cluster.host(host)?;
        Some((host.shell.clone(), host.service.unit.clone()))
    };
    let mut changed = stored.plan.hosts();
    changed.retain(|host| way(planned, host) != way(cluster, host));
    if !changed.is_empty() {
        let found = misplaced::find(settings, &cluster.hosts, &now, transport).await;
        if let Some(found) = found.iter().find(|found| changed.contains(&found.host.as_str())) {
            return Err(misplaced::failure(&cluster.name, found));
        }
    }
    let is_done = |step: &&PlannedStep| stored.state.is_done(&step.path);
    let last = stored.plan.steps.iter().rev().filter(is_done).find_map(|step| step.model_after.as_ref());
    let expected = last.unwrap_or(&stored.plan.baseline.model);
    if let Some(failure) = of_another_cluster(stored, expected, &now) {
        return Err(failure);
    }
    if let Some(change) = change_since(expected, &now) {
        context.ui.warn(&format!("{} is not as this run left it: {change}", cluster.name));
    }
    if now.quorum_proved && left::expects_silence(&stored.plan, &stored.state) {
        return Err(served_again(&stored.id, &now));
    }
    if let Some(loss) = loses_later_writes(stored, &now) {
        context.ui.warn(&context.ui.with_cluster_flags(&loss));
    }
    Ok(now.member_list_known.then(|| now.model()))
}

/// Refuses a run whose cluster has been replaced by something else than the run itself.
fn of_another_cluster(stored: &Stored, expected: &Model, now: &Observed) -> Option<Failure> {
    let (planned, found) = (expected.cluster_id?, now.cluster_id?);
    if planned == found || left::may_have_changed_cluster_id(&stored.plan, &stored.state) {
        return None;
    }
    let run = &stored.id;
    Some(
        Failure::refused(format!("run {run} belongs to the cluster before a recovery"))
            .cause(format!("its cluster had the ID {planned}; the one that answers has {found}"))
            .cause("nothing was changed")
            .hint(format!("etcdops runs abandon {run}, then etcdops health")),
    )
}

/// The number of healthy voters, if it is another one.
fn change_since(then: &Model, now: &Observed) -> Option<String> {
    let model = now.model();
    let (before, healthy) = (then.healthy_voters(), model.healthy_voters());
    (now.member_list_known && before != healthy).then(|| {
        let leader = now.leader.and_then(|id| now.by_id(id)).map(|seen| format!(", leader {}", name(seen)));
        format!(
            "{before} of {} voters were healthy, now {healthy} of {} are{}",
            then.voter_count(),
            model.voter_count(),
            leader.unwrap_or_default()
        )
    })
}

/// What a recovery loses if its cluster has been serving since it stopped. The question about the loss was answered when the run began.
fn loses_later_writes(stored: &Stored, now: &Observed) -> Option<String> {
    let is_lost = now.quorum_proved && left::will_replace_cluster(&stored.plan, &stored.state);
    is_lost.then(|| {
        let revision = now.highest_revision().map(|revision| format!(", at revision {revision}"));
        format!(
            "{} serves{}, and this run replaces all its data: what was written since the run began is lost as well; to keep the cluster as it is: etcdops runs abandon {}",
            stored.plan.cluster.name,
            revision.unwrap_or_default(),
            stored.id
        )
    })
}

fn served_again(run: &RunId, now: &Observed) -> Failure {
    let serving = now.members.iter().filter(|seen| seen.standing == Standing::Healthy).map(name);
    let serving: Vec<String> = serving.collect();
    Failure::refused(format!("run {run} would make a second cluster: the old one serves again"))
        .cause(format!("it has a quorum: {}", serving.join(", ")))
        .cause("nothing was changed")
        .hint(format!("to keep the cluster that serves: etcdops runs abandon {run}, then etcdops health"))
}

/// The remaining steps, and the doubtful ones. `state`: what the resume will find.
fn remaining_steps(stored: &Stored, state: &State) -> String {
    let open = crate::run::next::remaining(&stored.plan, state);
    let mut lines =
        vec![format!("Resuming run {}; {} of {} steps remain.", stored.id, open.len(), stored.plan.steps.len())];
    for ((step, host), call) in &stored.state.calls {
        let place = host.as_ref().map(|host| format!(" on {host}")).unwrap_or_default();
        if call.in_doubt() {
            lines.push(format!("  in doubt: {step}{place}: begun, its end is not known; it is looked at first"));
        } else if let Some(CallEnd::Failed { why, .. }) = &call.end {
            lines.push(format!("  failed: {step}{place}: {why}"));
        }
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Id;
    use crate::plan::sample;
    use crate::run::state::CallState;

    #[test]
    fn without_a_name_only_a_run_of_the_chosen_cluster_is_resumed() {
        let row =
            |id: &str, cluster: &str| RunRow { cluster: Some(cluster.to_owned()), ..runs_view::unreadable(id, "") };
        let (prod, lab, old) = (row("3", "prod"), row("2", "lab"), row("1", "lab"));
        let newest = |open: &[&RunRow], chosen| newest(open, chosen).map(|row| row.id.clone());
        assert_eq!(newest(&[&prod, &lab, &old], Some("lab")), Ok("2".to_owned()));
        assert_eq!(newest(&[&lab, &old], None), Ok("2".to_owned()));
        let refused = |open: &[&RunRow], chosen| newest(open, chosen).unwrap_err().what;
        assert_eq!(refused(&[&prod], Some("lab")), "no run of lab is unfinished");
        assert_eq!(refused(&[&prod, &lab], None), "runs of several clusters are unfinished");
        assert_eq!(refused(&[], Some("lab")), "no run to resume");
    }

    #[test]
    fn a_run_from_before_a_recovery_is_not_the_newest_to_resume() {
        let row = |id: &str, cluster: &str, runbook: &str| RunRow {
            cluster: Some(cluster.to_owned()),
            runbook: Some(runbook.to_owned()),
            ..runs_view::unreadable(id, "")
        };
        let rows = [
            row("6", "lab", "start"),
            row("5", "lab", "recover-start"),
            row("4", "prod", "recover-from-backup"),
            row("3", "lab", "recover-from-backup"),
            row("2", "lab", "start"),
            row("1", "prod", "start"),
        ];
        let since = |run: usize, replaced: &[&str]| {
            let has_replaced = |row: &RunRow| replaced.contains(&row.id.as_str());
            recovery_since(&rows, &rows[run], has_replaced).map(|row| row.id.clone())
        };
        let all = ["3", "4"];
        let found: Vec<Option<String>> = (0..rows.len()).map(|run| since(run, &all)).collect();
        assert_eq!(found, [None, None, None, None, Some("3".to_owned()), Some("4".to_owned())]);
        assert_eq!(since(4, &["4"]), None, "it had not come that far");
    }

    #[test]
    fn a_run_is_refused_on_the_cluster_that_a_recovery_has_made_since() {
        let plan = sample::plan();
        let mut stored =
            Stored { id: plan.run.clone(), plan: plan.clone(), events: Vec::new(), state: State::default(), bytes: 0 };
        let with = |id| Observed { cluster_id: id, ..Observed::default() };
        let refused = |stored: &Stored, id| of_another_cluster(stored, &plan.baseline.model, &with(id));
        assert_eq!(refused(&stored, plan.baseline.cluster_id), None);
        assert_eq!(refused(&stored, None), None, "no member answers");
        let failure = refused(&stored, Some(Id(7))).unwrap();
        assert_eq!(failure.exit, Exit::Refused);
        assert!(failure.hint.unwrap().starts_with(&format!("etcdops runs abandon {}", plan.run)));
        // A restored cluster has an ID that its plan could not know.
        assert_eq!(of_another_cluster(&stored, &Model::default(), &with(Some(Id(7)))), None);
        // It has put old data back itself.
        let step = &mut stored.plan.steps[1];
        "file.swap".clone_into(&mut step.calls[0].action.name);
        let begun = CallState { attempts: 1, ..CallState::default() };
        stored.state.calls.insert((step.path.clone(), step.calls[0].host.clone()), begun);
        assert_eq!(refused(&stored, Some(Id(7))), None);
    }

    #[test]
    fn a_recovery_of_a_cluster_that_serves_loses_what_was_written_since_it_began() {
        let mut plan = sample::plan();
        "etcd.swap".clone_into(&mut plan.steps[1].calls[0].action.name);
        let stored = Stored { id: plan.run.clone(), plan, events: Vec::new(), state: State::default(), bytes: 0 };
        let now = |quorum_proved| Observed { quorum_proved, ..Observed::default() };
        let loss = loses_later_writes(&stored, &now(true)).unwrap();
        assert!(loss.contains("what was written since the run began is lost"), "{loss}");
        assert_eq!(loses_later_writes(&stored, &now(false)), None);
        let mut begun = stored;
        let step = &begun.plan.steps[1];
        let call = CallState { attempts: 1, ..CallState::default() };
        begun.state.calls.insert((step.path.clone(), step.calls[0].host.clone()), call);
        assert_eq!(loses_later_writes(&begun, &now(true)), None, "it has its new data");
    }
}
