//! The calls of a run with their times, from its record.

use std::collections::BTreeMap;
use std::time::Duration;

use indexmap::IndexMap;
use jiff::Timestamp;

use crate::base::sort::CollectMap;
use crate::engine::event::{CallEnd, EventKind};
use crate::engine::run::store::StoredRun;
use crate::ui::step_description::{describe_step, find_message};

pub(super) struct CallRow {
    /// The step's place in the plan, from 1.
    pub(super) number: usize,
    pub(super) description: String,
    pub(super) host: Option<String>,
    pub(super) attempts: u32,
    pub(super) began: Timestamp,
    pub(super) took: Duration,
    /// `None`: no end is known.
    pub(super) end: Option<CallEnd>,
    pub(super) bar: TimelineBar,
}

/// In percent of the whole run.
#[derive(Default)]
pub(super) struct TimelineBar {
    pub(super) offset: f64,
    pub(super) width: f64,
}

impl CallRow {
    pub(super) fn outcome(&self) -> &'static str {
        match &self.end {
            Some(CallEnd::Done { already: true, .. }) => "already done",
            Some(CallEnd::Done { .. }) => "done",
            Some(CallEnd::Failed { .. }) => "failed",
            Some(CallEnd::InDoubt { .. }) => "in doubt",
            None => "outcome unknown",
        }
    }

    pub(super) fn is_good(&self) -> bool {
        matches!(self.end, Some(CallEnd::Done { .. }))
    }

    pub(super) fn was_done_before(&self) -> bool {
        matches!(self.end, Some(CallEnd::Done { already: true, .. }))
    }

    pub(super) fn host_unless_in_description(&self) -> Option<&String> {
        self.host.as_ref().filter(|host| !self.description.starts_with(host.as_str()))
    }

    /// Its message, or why it failed.
    pub(super) fn output(&self) -> String {
        match &self.end {
            Some(CallEnd::Done { output, .. }) => find_message(output).unwrap_or_default().to_owned(),
            Some(CallEnd::Failed { why: reason, hint, .. }) => match hint {
                Some(hint) => format!("{reason}\nhint: {hint}"),
                None => reason.clone(),
            },
            Some(CallEnd::InDoubt { why: reason }) => reason.clone(),
            None => String::new(),
        }
    }
}

/// All calls that were started or found done, in the order of their start.
pub(super) fn list_calls(stored: &StoredRun) -> Vec<CallRow> {
    let plan = &stored.plan;
    let (Some(first), Some(last)) = (stored.events.first(), stored.events.last()) else {
        return Vec::new();
    };

    let step_numbers: BTreeMap<&str, usize> =
        plan.steps.iter().zip(1..).map(|(step, at)| (step.path.as_str(), at)).collect_map();
    let mut found: IndexMap<(usize, Option<&str>), CallRow> = IndexMap::new();
    let mut step_began = first.at;
    for event in &stored.events {
        if matches!(event.kind, EventKind::StepStarted { .. }) {
            step_began = event.at;
        }
        let (EventKind::CallStarted { step, host, .. } | EventKind::CallEnded { step, host, .. }) = &event.kind else {
            continue;
        };
        let Some(&number) = step_numbers.get(step.as_str()) else {
            continue;
        };

        let call = found.entry((number, host.as_deref())).or_insert_with(|| CallRow {
            number,
            description: plan.replace_member_ids(&describe_step(plan, &plan.steps[number - 1])),
            host: host.clone(),
            attempts: 0,
            // Calls that change nothing have no record of their start.
            began: if matches!(event.kind, EventKind::CallStarted { .. }) { event.at } else { step_began },
            took: Duration::ZERO,
            end: None,
            bar: TimelineBar::default(),
        });

        match &event.kind {
            EventKind::CallStarted { .. } => {
                call.attempts += 1;
                call.end = None;
            }
            EventKind::CallEnded { end, .. } => call.end = Some(end.clone()),
            _ => {}
        }
        call.took = time_between(call.began, event.at);
    }

    let whole = time_between(first.at, last.at).as_secs_f64().max(0.001);
    for call in found.values_mut() {
        let offset = (time_between(first.at, call.began).as_secs_f64() / whole * 100.0).min(99.5);
        // Short calls stay visible.
        let width = (call.took.as_secs_f64() / whole * 100.0).max(0.5);
        call.bar = TimelineBar { offset, width: width.min(100.0 - offset) };
    }
    found.into_values().collect()
}

fn time_between(begin: Timestamp, end: Timestamp) -> Duration {
    Duration::try_from(end.duration_since(begin)).unwrap_or_default()
}
