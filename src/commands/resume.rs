//! `resume RUN`: continues a run after a crash, a stop or a failure; also from another bastion.

mod choice;
mod meanwhile;

use self::meanwhile::query_again;
use crate::engine::event::{CallEnd, RunOutcome};
use crate::engine::run::begin::{self, RunContext};
use crate::engine::run::driver::find_undone_service_calls;
use crate::engine::run::journal::Record;
use crate::engine::run::state::State;
use crate::engine::run::store::StoredRun;
use crate::engine::run::{left_behind, operator};
use crate::session::abandon::clear_old_markers;
use crate::session::adopt;
use crate::session::closing::{InventoryUpdate, report_outcome};
use crate::session::inventory_change::UpdateMode;
use crate::session::{Context, Exit, Failure, act, inventory_change, pins, secrets};

#[derive(Clone, Debug, clap::Args)]
pub struct ResumeArgs {
    /// Run ID, a prefix of it, or its last four characters (default: the newest unfinished run)
    pub run: Option<String>,
    /// Take the run over with the journal on HOST, even if it may still be running
    #[arg(long, value_name = "HOST")]
    pub from: Option<String>,
    /// Update the endpoints in the inventory, even if the run has finished
    #[arg(long)]
    pub write_inventory: bool,
    /// Skip confirmation (safety checks still apply)
    #[arg(long, short = 'y')]
    pub yes: bool,
}

pub async fn run(context: &Context, args: &ResumeArgs) -> Result<Exit, Failure> {
    let (mut run, from) = choice::find(context, args.run.as_deref(), args.from.clone()).await?;
    let stored = &mut run.stored;
    if matches!(stored.state.ended, Some(RunOutcome::Done)) {
        pins::release(context, &stored.plan).await;
        if !clear_old_markers(context, stored).await? {
            context.ui.info(&format!("Run {} is already done. Nothing to resume.", stored.id));
        }
        if args.write_inventory {
            let settings = context.settings_for_run(&stored.plan.cluster).await?;
            let transport = context.connect(&settings).await?;
            inventory_change::update_after_run(context, &settings, &transport, &stored.plan, UpdateMode::WriteOnly)
                .await?;
        }
        return Ok(Exit::Done);
    }
    if stored.state.abandoned {
        return Err(
            Failure::refused(format!("cannot resume run {}: it was abandoned", stored.id)).cause("nothing was changed")
        );
    }
    adopt::refuse_if_running(stored)?;
    let settings = context.settings_for_run(&stored.plan.cluster).await?;
    act::fill_inventory_commands(&mut stored.plan, &settings)?;
    let transport = context.connect(&settings).await?;
    // The inventory may have been corrected since, because the run lacked something.
    let planned = std::mem::replace(&mut stored.plan.cluster, settings.cluster.clone());
    let stored = &run.stored;
    if from.is_none()
        && let Some(later) = adopt::find_remote_completion(&run, &transport).await?
    {
        pins::release(context, &stored.plan).await;
        context.ui.info(&adopt::describe_remote_completion(&later));
        if args.write_inventory {
            inventory_change::update_after_run(context, &settings, &transport, &later.plan, UpdateMode::WriteOnly)
                .await?;
        }
        return Ok(Exit::Done);
    }
    let now = query_again(context, (&settings, &planned), stored, &transport).await?;
    let undone = find_undone_service_calls(&stored.plan, &stored.state, &transport).await;
    let state = stored.state.preview_resume(&stored.plan, undone.iter().map(|(step, call, _)| (*step, *call)));
    if !context.ui.is_json() {
        context.ui.eprint(&remaining_steps(stored, &state));
        for (_, call, saw) in &undone {
            context
                .ui
                .warn(&format!("repeating a step that was undone: {} ({saw})", left_behind::describe_with_host(call)));
        }
        let is_done = |path: &&String| state.is_done(path);
        let done: Vec<String> = stored.plan.steps.iter().map(|step| &step.path).filter(is_done).cloned().collect();
        act::show_before_confirmation(context, &stored.plan, (&done, now.as_ref()), args.yes);
    }
    secrets::load_for_plan(context, &stored.plan, from.is_some()).await?;
    context.ensure_keys_for_plan(&settings, &transport, stored).await?;
    let confirmation =
        act::obtain_confirmation(context, act::ConfirmMode::from_yes_flag(args.yes), &stored.plan, &state).await?;
    // Checked again: the operator may have taken minutes to answer.
    adopt::refuse_if_continued_elsewhere(&run, &transport).await?;
    let journal = run.open_journal()?;
    let interrupt = crate::session::signals::listen(&context.ui);
    pins::add(context, &stored.plan).await;
    let run_context = RunContext {
        transport: &transport,
        journal: Box::new(journal),
        renderer: act::create_renderer(context, &stored.events, &stored.id),
        interrupt: &interrupt,
        operator: operator::current_operator(),
    };
    let records: Result<Vec<Record>, _> = stored.events.iter().cloned().map(Record::from_event).collect();
    let records = records.map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    let ending = begin::resume_run(&confirmation, &records, from, run_context).await;
    let inventory =
        InventoryUpdate { settings: &settings, update: UpdateMode::from_flags(args.write_inventory, args.yes) };
    report_outcome(context, &stored.plan, &transport, ending, inventory).await?;
    Ok(Exit::Done)
}

/// The remaining steps, and the doubtful ones. `state`: what the resume will find.
fn remaining_steps(stored: &StoredRun, state: &State) -> String {
    let open = crate::engine::run::next::list_remaining_steps(&stored.plan, state);
    let plan = &stored.plan;
    let mut lines = vec![format!("Resuming run {} ({} of {} steps remain).", stored.id, open.len(), plan.steps.len())];
    for (step, call) in plan.calls() {
        let Some(found) = stored.state.call(&step.path, call.host.as_deref()) else { continue };
        let what = plan.replace_member_ids(&left_behind::describe_with_host(call));
        if found.is_in_doubt() {
            lines.push(format!("  Outcome unknown, will be checked first: {what}"));
        } else if let Some(CallEnd::Failed { why: reason, .. }) = &found.end {
            lines.push(format!("  Failed, will be retried: {what}\n    {}", plan.replace_member_ids(reason)));
        }
    }
    for broken in &stored.state.broken_promises {
        lines.push(format!("  Broken promise, will be verified again: {}\n    {}", broken.promised, broken.found));
    }
    lines.join("\n")
}
