//! Continues a run from its journal: after a crash, a stop, a failure or a manual step.

mod manual_step;
mod meanwhile;

use self::meanwhile::recheck_cluster;
use super::abandon::{StaleMarkers, clear_stale_markers};
use super::adopt::{self, AdoptedRun};
use crate::cluster::host::ClusterConfig;
use crate::cluster::model::Model;
use crate::connect::RealTransport;
use crate::engine::event::{CallEnd, RunOutcome};
use crate::engine::plan::types::Plan;
use crate::engine::run::begin::{self, RunContext};
use crate::engine::run::driver::{RunResult, UndoneCall, find_undone_service_calls};
use crate::engine::run::journal::Record;
use crate::engine::run::state::State;
use crate::engine::run::store::StoredRun;
use crate::engine::run::{left_behind, operator};
use crate::session::act::closing::{InventoryUpdate, report_outcome};
use crate::session::act::local_commands;
use crate::session::act::{self, ConfirmMode, PlanProgress};
use crate::session::backups::pins;
use crate::session::bastion::signals;
use crate::session::input::secrets;
use crate::session::input::secrets::PlanOrigin;
use crate::session::inventory_change::{self, UpdateMode};
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;

pub(crate) struct ResumeOptions<'a> {
    /// The host whose journal is used.
    pub from: Option<String>,
    /// The manual step that the operator has declared done.
    pub acknowledge: Option<&'a str>,
    /// With `AlreadyConfirmed`, this process has run the steps so far.
    pub confirm: ConfirmMode,
    /// Update the inventory even if the run has finished.
    pub write_inventory: bool,
    pub update: UpdateMode,
}

/// Reports the end of a run. If it waits at a manual step and an operator is present, asks and continues it instead.
pub(in crate::session) async fn report_or_continue(
    context: &Context,
    plan: &Plan,
    transport: &dyn Transport,
    ending: RunResult,
    inventory: InventoryUpdate<'_>,
) -> Result<(), Failure> {
    if !ending.is_paused || !crate::ui::can_prompt() || signals::listen(&context.ui).is_stop_requested() {
        return report_outcome(context, plan, transport, ending, inventory).await;
    }

    let stored = context.runs().load(&plan.run).map_err(|error| Failure::from_error(Exit::Stopped, &error))?;
    let options = ResumeOptions {
        from: None,
        acknowledge: None,
        confirm: ConfirmMode::AlreadyConfirmed,
        write_inventory: false,
        update: inventory.update,
    };
    Box::pin(resume(context, AdoptedRun::from_local(stored), options)).await.map_err(|failure| match failure.exit {
        // This command has made changes, even if its continuation has not.
        Exit::Refused | Exit::Usage | Exit::Declined => Failure { exit: Exit::Stopped, ..failure },
        _ => failure,
    })
}

pub(crate) async fn resume(context: &Context, mut run: AdoptedRun, options: ResumeOptions<'_>) -> Result<(), Failure> {
    if run.stored.state.ended == Some(RunOutcome::Done) {
        return clean_up_finished_run(context, &run.stored, options.write_inventory).await;
    }
    if run.stored.state.abandoned {
        return Err(abandoned_error(&run.stored));
    }
    adopt::refuse_if_running(&run.stored)?;

    // A manual step can take hours and reboot hosts, so the connections are opened after it.
    let acknowledged = manual_step::acknowledge_if_paused(context, &run.stored, options.acknowledge).await?;
    let Reconnected { settings, transport, planned } = reconnect(context, &mut run).await?;
    let stored = &run.stored;

    if options.from.is_none()
        && let Some(later) = adopt::find_remote_completion(&run, &transport).await?
    {
        return report_remote_completion(context, &settings, &transport, &later, &options).await;
    }

    let current_model = recheck_cluster(context, &settings, &planned, stored, &transport).await?;
    let state = show_remaining_plan(context, stored, &transport, current_model.as_ref(), options.confirm).await;
    let origin = if options.from.is_some() { PlanOrigin::Host } else { PlanOrigin::Local };
    secrets::load_for_plan(context, &stored.plan, origin).await?;
    context.ensure_keys_for_plan(&settings, &transport, stored).await?;
    let confirmation = act::obtain_confirmation(context, options.confirm, &stored.plan, &state).await?;
    // Checked again: the operator may have taken minutes to answer.
    adopt::refuse_if_continued_elsewhere(&run, &transport).await?;

    let journal = run.open_journal()?;
    let interrupt = signals::listen(&context.ui);
    pins::add(context, &stored.plan).await;
    let run_context = RunContext {
        transport: &transport,
        journal: Box::new(journal),
        renderer: act::create_renderer(context, &local_commands::list_events_for_display(stored), &stored.id),
        interrupt: &interrupt,
        operator: operator::current_operator(),
    };
    let records: Result<Vec<Record>, _> = stored.events.iter().cloned().map(Record::from_event).collect();
    let records = records.map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    let confirmation = confirmation.acknowledging(acknowledged);
    let ending = begin::resume_run(&confirmation, &records, options.from, run_context).await;

    let inventory = InventoryUpdate { settings: &settings, update: options.update };
    report_or_continue(context, &stored.plan, &transport, ending, inventory).await
}

/// Shows what a resume would do, or why it would be refused.
pub(crate) async fn show_plan(
    context: &Context,
    mut run: AdoptedRun,
    is_journal_from_host: bool,
) -> Result<(), Failure> {
    if run.stored.state.ended == Some(RunOutcome::Done) {
        context.ui.info(&describe_finished(&run.stored));
        return Ok(());
    }
    if run.stored.state.abandoned {
        return Err(abandoned_error(&run.stored));
    }
    adopt::refuse_if_running(&run.stored)?;

    let Reconnected { settings, transport, planned } = reconnect(context, &mut run).await?;
    if !is_journal_from_host && let Some(later) = adopt::find_remote_completion(&run, &transport).await? {
        context.ui.info(&adopt::describe_remote_completion(&later));
        return Ok(());
    }

    let current_model = recheck_cluster(context, &settings, &planned, &run.stored, &transport).await?;
    show_remaining_plan(context, &run.stored, &transport, current_model.as_ref(), ConfirmMode::Prompt).await;
    Ok(())
}

struct Reconnected {
    settings: Settings,
    transport: RealTransport,
    /// The inventory at planning time.
    planned: ClusterConfig,
}

/// Gives the run the present inventory, which may have been corrected because the run lacked something.
async fn reconnect(context: &Context, run: &mut AdoptedRun) -> Result<Reconnected, Failure> {
    let settings = context.settings_for_run(&run.stored.plan.cluster).await?;
    act::fill_inventory_commands(&mut run.stored.plan, &settings)?;
    let changes = local_commands::load_local_commands(context, &settings, &mut run.stored.plan);
    local_commands::warn_of_changes(context, &changes, &run.stored.state);
    let transport = context.connect(&settings).await?;

    let planned = std::mem::replace(&mut run.stored.plan.cluster, settings.cluster.clone());
    Ok(Reconnected { settings, transport, planned })
}

fn describe_finished(stored: &StoredRun) -> String {
    format!("Run {} is already done. Nothing to resume.", stored.id)
}

fn abandoned_error(stored: &StoredRun) -> Failure {
    Failure::refused(format!("cannot resume run {}: it was abandoned", stored.id)).cause("nothing was changed")
}

/// Removes what a kill at the end of a run has left.
async fn clean_up_finished_run(context: &Context, stored: &StoredRun, write_inventory: bool) -> Result<(), Failure> {
    pins::release(context, &stored.plan).await;
    if clear_stale_markers(context, stored).await? == StaleMarkers::NotFound {
        context.ui.info(&describe_finished(stored));
    }

    if write_inventory {
        let settings = context.settings_for_run(&stored.plan.cluster).await?;
        let transport = context.connect(&settings).await?;
        inventory_change::update_after_run(context, &settings, &transport, &stored.plan, UpdateMode::WriteOnly).await?;
    }
    Ok(())
}

async fn report_remote_completion(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    later: &StoredRun,
    options: &ResumeOptions<'_>,
) -> Result<(), Failure> {
    pins::release(context, &later.plan).await;
    // The command that began the run must not report success.
    if later.state.abandoned && options.confirm == ConfirmMode::AlreadyConfirmed {
        return Err(abandoned_error(later));
    }

    context.ui.info(&adopt::describe_remote_completion(later));
    if options.write_inventory {
        inventory_change::update_after_run(context, settings, transport, &later.plan, UpdateMode::WriteOnly).await?;
    }
    Ok(())
}

/// Shows the rest of the plan, and returns the state that the resume will start from.
async fn show_remaining_plan(
    context: &Context,
    stored: &StoredRun,
    transport: &dyn Transport,
    current_model: Option<&Model>,
    confirm: ConfirmMode,
) -> State {
    let undone = find_undone_service_calls(&stored.plan, &stored.state, transport).await;
    let state = stored.state.preview_resume(&stored.plan, undone.iter().map(|undone| (undone.step, undone.call)));
    if context.ui.is_json() || confirm == ConfirmMode::AlreadyConfirmed {
        return state;
    }

    context.ui.eprint(&describe_remaining_steps(stored, &state));
    for UndoneCall { call, saw, .. } in &undone {
        context
            .ui
            .warn(&format!("repeating a step that was undone: {} ({saw})", left_behind::describe_with_host(call)));
    }

    let paths = stored.plan.steps.iter().map(|step| &step.path);
    let mut done: Vec<String> = paths.filter(|path| state.is_done(path)).cloned().collect();
    // A paused run only gets here once its manual step has been acknowledged.
    done.extend(stored.state.paused.iter().map(|paused| paused.path.clone()));
    act::show_before_confirmation(context, &stored.plan, PlanProgress { done_steps: &done, current_model }, confirm);
    state
}

/// Counts the remaining steps, and lists those that have failed or are in doubt.
fn describe_remaining_steps(stored: &StoredRun, state_at_resume: &State) -> String {
    let remaining = crate::engine::run::next::list_remaining_steps(&stored.plan, state_at_resume);
    let plan = &stored.plan;
    let mut lines =
        vec![format!("Resuming run {} ({} of {} steps remain).", stored.id, remaining.len(), plan.steps.len())];
    for (step, call) in plan.calls() {
        let Some(call_state) = stored.state.call(&step.path, call.host.as_deref()) else { continue };
        let what = plan.replace_member_ids(&left_behind::describe_with_host(call));
        if call_state.is_in_doubt() {
            lines.push(format!("  Outcome unknown, will be checked first: {what}"));
        } else if let Some(CallEnd::Failed { why: reason, .. }) = &call_state.end {
            lines.push(format!("  Failed, will be retried: {what}\n    {}", plan.replace_member_ids(reason)));
        }
    }
    if let Some((hook, error)) = stored.state.find_failed_hook(plan) {
        lines.push(format!("  Failed: the {}\n    {error}", hook.label()));
    }
    for broken in &stored.state.broken_promises {
        lines.push(format!("  Broken promise, will be verified again: {}\n    {}", broken.promised, broken.found));
    }
    lines.join("\n")
}
