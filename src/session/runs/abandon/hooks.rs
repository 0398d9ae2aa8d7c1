//! The `after_` hooks of a run that is abandoned.

use crate::engine::plan::hooks::HookOutcome;
use crate::engine::run::driver::run_hooks_before_abandonment;
use crate::engine::run::hooks::{DueHook, list_owed_hooks};
use crate::engine::run::journal::FileJournal;
use crate::engine::run::operator::current_operator;
use crate::engine::run::recorder::Recorder;
use crate::engine::run::state::State;
use crate::engine::run::store::StoredRun;
use crate::session::act::local_commands;
use crate::session::bastion::signals;
use crate::session::input::secrets;
use crate::session::settings::Settings;
use crate::session::{Context, act};
use crate::transport::Transport;

/// A run after the hooks of its abandonment.
pub(super) struct AfterHooks {
    pub state: State,
    /// The lines that the hooks have added to the journal.
    pub lines: String,
}

fn list_due_hooks<'s>(context: &Context, stored: &'s StoredRun) -> Vec<DueHook<'s>> {
    if context.global.no_hooks || stored.state.abandoned {
        return Vec::new();
    }
    list_owed_hooks(&stored.plan, &stored.state, HookOutcome::Abandoned)
}

/// One line for each hook that abandoning the run would start, for the confirmation.
pub(crate) fn describe_due_hooks(context: &Context, stored: &StoredRun) -> Vec<String> {
    let describe = |DueHook { hook, .. }: DueHook<'_>| match hook.list_untrusted_calls().as_slice() {
        [] => hook.label(),
        calls => format!("{} ({})", hook.label(), calls.join("; ")),
    };
    list_due_hooks(context, stored).into_iter().map(describe).collect()
}

pub(super) async fn run_due_hooks(
    context: &Context,
    settings: &Settings,
    stored: &StoredRun,
    journal: &mut FileJournal,
    transport: &dyn Transport,
) -> AfterHooks {
    let due = list_due_hooks(context, stored);
    if due.is_empty() {
        return AfterHooks { state: stored.state.clone(), lines: String::new() };
    }

    let mut plan = stored.plan.clone();
    // A command that is missing fails its hook, which reports that.
    let _changes = local_commands::load_local_commands(context, settings, &mut plan);
    if !due.iter().any(|due| due.hook.is_untrusted) {
        secrets::load_available_for_hooks(&plan);
    }

    let renderer = act::create_renderer(context, &stored.events, &stored.id);
    let recorder = Recorder::new(&plan, transport, stored.state.clone(), Box::new(journal), renderer);
    let lines = run_hooks_before_abandonment(&recorder, &current_operator(), &signals::listen(&context.ui)).await;
    AfterHooks { state: recorder.state(), lines }
}
