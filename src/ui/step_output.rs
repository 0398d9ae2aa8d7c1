//! Selects and formats the outputs of steps that an operator needs to see.

use serde::Deserialize;
use serde_json::Value;

use super::step_description::{message, printed};
use super::text::{self, escape_controls};
use crate::engine::event::{CallEnd, Event, EventKind};
use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use crate::engine::registry::action_kind;
use crate::step::effects::{BackupEffect, Message};

/// Without `-v`, the output of a command is cut after this many lines.
const PRINTED_LINES: usize = 10;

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
    pub(super) fn made_by(call: &PlannedCall, output: &Value) -> Option<Self> {
        let makes_one = matches!(
            call.effects().backups,
            Some(BackupEffect::TakesSnapshot | BackupEffect::Fetches | BackupEffect::Salvages { .. })
        );
        Self::deserialize(output).ok().filter(|_| makes_one)
    }

    /// The backups of a run, oldest first.
    pub fn all(plan: &Plan, events: &[Event]) -> Vec<Self> {
        let made = events.iter().filter_map(|event| {
            let EventKind::CallEnded { step, host, end: CallEnd::Done { output, .. } } = &event.kind else {
                return None;
            };
            let (_, call) = plan.calls().find(|(planned, call)| planned.path == *step && call.host == *host)?;
            Self::made_by(call, output)
        });
        made.collect()
    }
}

/// Whether the output is shown below its phase.
pub(super) fn is_for_operator(call: &PlannedCall, output: &Value) -> bool {
    printed(output).is_some() || action_kind(&call.action.name).is_some_and(|kind| kind.is_output_shown)
}

/// Whether the step only shows a note or asks a question.
pub(super) fn is_message(step: &PlannedStep) -> bool {
    step.calls.iter().all(|call| matches!(call.effects().message, Some(Message::Note(_) | Message::Question { .. })))
}

/// All lines of an output, each prefixed with `host` if it is given.
pub(super) fn all_lines(output: &Value, host: Option<&str>) -> Vec<String> {
    let prefix = host.map(|host| format!("{host}: ")).unwrap_or_default();
    message(output).unwrap_or_default().lines().map(|line| format!("{prefix}{}", escape_controls(line))).collect()
}

/// The same, with the output of a command cut to its first lines.
pub(super) fn lines(plan: &Plan, output: &Value, host: Option<&str>) -> Vec<String> {
    let mut lines = all_lines(output, host);
    if printed(output).is_some() && lines.len() > PRINTED_LINES {
        let more = text::count(lines.len() - PRINTED_LINES, "more line");
        lines.truncate(PRINTED_LINES);
        lines.push(format!("… {more}: etcdops runs show {} -v", plan.run));
    }
    lines
}
