//! Selects and formats the outputs of steps that an operator needs to see.

use serde::Deserialize;
use serde_json::Value;

use super::step_description::{find_message, find_stdout};
use super::text::{self, escape_controls};
use crate::base::hint::etcdops;
use crate::engine::event::{CallEnd, Event, EventKind};
use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use crate::engine::registry::action_kind;
use crate::step::effects::{BackupEffect, Message};

/// Without `-v`, the output of a command is cut after this many lines.
const MAX_STDOUT_LINES: usize = 10;

/// A backup that a step added to the backup store.
#[derive(Clone, Debug, Deserialize)]
pub struct Backup {
    pub name: String,
    pub path: String,
    pub size: u64,
    /// Why its data is suspect.
    pub warning: Option<String>,
}

impl Backup {
    pub(super) fn from_call_output(call: &PlannedCall, output: &Value) -> Option<Self> {
        let makes_backup = matches!(
            call.effects().backups,
            Some(BackupEffect::TakesSnapshot | BackupEffect::Fetches | BackupEffect::Salvages { .. })
        );
        Self::deserialize(output).ok().filter(|_| makes_backup)
    }

    /// The oldest backup comes first.
    pub fn list_made_in_run(plan: &Plan, events: &[Event]) -> Vec<Self> {
        let made = events.iter().filter_map(|event| {
            let EventKind::CallEnded { step, host, end: CallEnd::Done { output, .. } } = &event.kind else {
                return None;
            };
            let (_, call) = plan.calls().find(|(planned, call)| planned.path == *step && call.host == *host)?;
            Self::from_call_output(call, output)
        });
        made.collect()
    }
}

/// Whether the output is shown below its phase.
pub(super) fn is_for_operator(call: &PlannedCall, output: &Value) -> bool {
    find_stdout(output).is_some() || action_kind(&call.action.name).is_some_and(|kind| kind.is_output_shown)
}

/// Whether the step only shows a note or asks a question.
pub(super) fn is_message(step: &PlannedStep) -> bool {
    step.calls.iter().all(|call| matches!(call.effects().message, Some(Message::Note(_) | Message::Question { .. })))
}

/// All lines of an output, each prefixed with `host` if it is given.
pub(super) fn render_in_full(output: &Value, host: Option<&str>) -> Vec<String> {
    let prefix = host.map_or_default(|host| format!("{host}: "));
    find_message(output).unwrap_or_default().lines().map(|line| format!("{prefix}{}", escape_controls(line))).collect()
}

/// Like [`render_in_full`], but the output of a command is cut after its first lines.
pub(super) fn render_truncated(plan: &Plan, output: &Value, host: Option<&str>) -> Vec<String> {
    let mut lines = render_in_full(output, host);
    if find_stdout(output).is_some() && lines.len() > MAX_STDOUT_LINES {
        let more = text::count(lines.len() - MAX_STDOUT_LINES, "more line");
        lines.truncate(MAX_STDOUT_LINES);
        lines.push(format!("… {more}: {}", etcdops("runs show").arg(&plan.run).arg("-v")));
    }
    lines
}
