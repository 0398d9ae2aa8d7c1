//! Decides which files may supply the local commands of a saved plan or a journal.
//!
//! These are the personal and the team's runbooks, and files that this user has named on the command line. A path in
//! a stored plan is not enough, because it could lead to a file that someone else has written.

use std::path::PathBuf;

use super::catalogue::open_catalogue_or_warn;
use crate::base::files::{create_private_dir, write_private};
use crate::base::hash::sha256_hex;
use crate::base::hint::etcdops;
use crate::base::quote::quote;
use crate::engine::event::{Event, EventKind};
use crate::engine::plan::local_commands::CommandChange;
use crate::engine::plan::types::Plan;
use crate::engine::run::state::State;
use crate::engine::run::store::StoredRun;
use crate::engine::runbook::Catalogue;
use crate::session::bastion::dirs;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};

/// The first line of a record. The second is the path, whose hash is the name of the record.
const RECORD_SCHEMA: &str = "etcdops/named-runbook/v1";

/// Records the files that define the local commands of a new plan, for a later `resume` or `apply`.
pub(crate) fn remember_named_files(plan: &Plan) -> Result<(), Failure> {
    for file in list_named_files(plan) {
        let record = locate_record(&file);
        if record.exists() {
            continue;
        }
        create_private_dir(&dirs::named_runbooks())
            .and_then(|()| write_private(&record, format!("{RECORD_SCHEMA}\n{file}\n").as_bytes()))
            .map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    }
    Ok(())
}

/// Gives a stored plan its local commands. Without this, each of them fails.
pub(crate) fn load_local_commands(context: &Context, settings: &Settings, plan: &mut Plan) -> Vec<CommandChange> {
    if plan.list_local_sources().is_empty() {
        return plan.take_local_commands(&Catalogue::embedded());
    }

    let mut catalogue = open_catalogue_or_warn(context, settings.team_runbooks.as_ref()).unwrap_or_else(|failure| {
        context.ui.warn(&failure.one_line());
        Catalogue::embedded()
    });
    for file in list_named_files(plan) {
        if !locate_record(&file).exists() {
            let file = file.escape_debug().to_string();
            let command = etcdops("plan").arg(&file);
            context
                .ui
                .warn(&format!("ignoring {}, which only the plan names. If you trust it: {command}", quote(&file)));
        } else if let Err(error) = catalogue.find(&file) {
            context.ui.warn(&error.to_string());
        }
    }
    plan.take_local_commands(&catalogue)
}

/// Prints each warning once, unless its steps are done.
pub(crate) fn warn_of_changes(context: &Context, changes: &[CommandChange], state: &State) {
    for CommandChange { step, warning } in changes {
        if !state.is_done(step) {
            context.ui.warn_once(warning);
        }
    }
}

/// The past events for a renderer, which must describe the commands that will run and not the recorded ones.
pub(crate) fn list_events_for_display(stored: &StoredRun) -> Vec<Event> {
    let mut events = stored.events.clone();
    if let Some(Event { kind: EventKind::Created { plan, .. }, .. }) = events.first_mut() {
        plan.steps.clone_from(&stored.plan.steps);
    }
    events
}

fn list_named_files(plan: &Plan) -> Vec<String> {
    let runbooks = plan.list_local_sources().into_iter().map(|source| source.runbook);
    let mut files: Vec<String> = runbooks.filter(|runbook| runbook.starts_with('/')).collect();
    files.sort_unstable();
    files.dedup();
    files
}

fn locate_record(file: &str) -> PathBuf {
    dirs::named_runbooks().join(sha256_hex(file.as_bytes()))
}
