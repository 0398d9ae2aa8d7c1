//! `runs show`: the facts of a run, and all of its steps under their phases.

use super::rows::{CallRow, list_calls};
use super::{list_facts, list_messages};
use crate::engine::event::{CallEnd, RunOutcome};
use crate::engine::plan::types::Plan;
use crate::engine::run::store::StoredRun;
use crate::ui::step_description::{describe_step, find_note};
use crate::ui::text::{self, escape_controls};
use crate::ui::{Ui, closing, runs_view, step_output};

/// The indentation of a step's output.
const OUTPUT_INDENT: &str = "                ";

/// The whole screen.
pub fn render(stored: &StoredRun, ui: &Ui) -> String {
    let plan = &stored.plan;
    let paint = ui.paint();
    let mut page = Page { ui, plan, lines: Vec::new() };
    let standing = runs_view::determine_standing(&stored.state);
    let state = paint.tone(standing.tone(), standing.label());
    page.lines.push(format!("{}: {state}\n", paint.bold(&escape_controls(&plan.title))));

    let facts = list_facts(stored);
    let widest = facts.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    for (name, value) in &facts {
        page.add_line(&text::pad(name, widest + 2), value);
    }

    let calls = list_calls(stored);
    if plan.summary.phases.is_empty() {
        page.lines.push(String::new());
        for index in 0..plan.steps.len() {
            page.add_step(index, &calls);
        }
    }
    for (phase, number) in plan.summary.phases.iter().zip(1..) {
        page.lines.push(String::new());
        page.add_line(&format!("{number}. "), &phase.title);
        for index in phase.steps.clone() {
            page.add_step(index, &calls);
        }
    }

    let messages = list_messages(stored);
    if !messages.is_empty() {
        page.lines.push(String::new());
    }
    for message in &messages {
        page.add_line("", message);
    }

    if stored.state.ended == Some(RunOutcome::Done) {
        page.lines.extend(closing::render_next_steps(plan, ui).map(|steps| format!("\n{steps}")));
    }
    page.lines.join("\n")
}

struct Page<'a> {
    ui: &'a Ui,
    plan: &'a Plan,
    lines: Vec<String>,
}

impl Page<'_> {
    fn add_line(&mut self, head: &str, body: &str) {
        let body = self.ui.cluster_flags().add_to_log(self.plan, &escape_controls(&self.plan.replace_member_ids(body)));
        self.lines.push(text::wrap(head, &body, self.ui.screen.stdout_columns.unwrap_or(usize::MAX)));
    }

    /// One line for the step, followed by the outputs and errors of its calls.
    fn add_step(&mut self, index: usize, all_calls: &[CallRow]) {
        let plan = self.plan;
        let paint = self.ui.paint();
        let Some(step) = plan.steps.get(index) else { return };
        if let Some(note) = step.calls.first().and_then(find_note) {
            self.add_line("  Note: ", &note);
            return;
        }

        let what = describe_step(plan, step);
        let calls: Vec<&CallRow> = all_calls.iter().filter(|call| call.number == index + 1).collect();
        let Some(first) = calls.first() else {
            self.add_line("  -           ", &format!("{what} (not run)"));
            return;
        };

        let (mark, result) = match calls.iter().find(|call| !call.is_good()) {
            Some(call) if matches!(call.end, Some(CallEnd::Failed { .. })) => {
                (paint.red("✗"), call.outcome().to_owned())
            }
            Some(call) => (paint.yellow("?"), call.outcome().to_owned()),
            None if calls.len() < step.calls.len() => (paint.yellow("!"), "not run on all hosts".to_owned()),
            None if calls.iter().all(|call| call.was_done_before()) => (paint.green("✓"), first.outcome().to_owned()),
            None => (
                paint.green("✓"),
                closing::format_duration(calls.iter().map(|call| call.took).max().unwrap_or_default()),
            ),
        };
        self.add_line(&format!("  {mark} {}  ", first.began.strftime("%H:%M:%S")), &format!("{what} ({result})"));

        for call in &calls {
            let host = call.host.as_deref().filter(|_| step.calls.len() > 1);
            let lines = match &call.end {
                Some(CallEnd::Done { output, .. }) => step_output::render_truncated(plan, output, host),
                _ => {
                    let prefix = host.map_or_default(|host| format!("{host}: "));
                    call.output().lines().map(|line| format!("{prefix}{line}")).collect()
                }
            };
            for line in &lines {
                self.add_line(OUTPUT_INDENT, line);
            }
        }

        if let Some(advice) = step.if_stuck.as_ref().filter(|_| calls.iter().any(|call| !call.is_good())) {
            self.add_line(OUTPUT_INDENT, &self.ui.with_cluster_flags(advice));
        }
    }
}
