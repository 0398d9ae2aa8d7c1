//! The default display of a run: one line for each finished phase, and a spinner for the current one on a terminal.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use super::step_description::{describe_step, find_note, find_stdout};
use super::step_output::{self, Backup};
use super::text::{self, escape_controls};
use super::transfer_rate::TransferRates;
use super::{Ui, closing};
use crate::engine::event::{CallEnd, Event, EventKind, Outcome, Renderer, RunOutcome};
use crate::engine::plan::hooks::PlannedHook;
use crate::engine::plan::summary::Phase;
use crate::engine::plan::types::{Plan, PlannedStep};
use crate::engine::run::state::State;
use crate::step::Effects;

/// Durations end in this column, unless the terminal is narrower.
const RIGHT_MARGIN: usize = 80;
/// The columns that are kept free for a duration.
const DURATION_WIDTH: usize = 8;
/// Without a terminal, a wait is reported after this many seconds, and then whenever its reason changes.
const WAIT_INTERVAL: i64 = 10;
/// An unchanged reason is repeated after this many seconds.
const REPEAT_INTERVAL: i64 = 60;

/// The phases of a plan. If its runbook declares none, each step is a phase that names its hosts.
fn list_phases(plan: &Plan) -> Vec<Phase> {
    let mut phases = plan.phases();
    if plan.summary.phases.is_empty() {
        for (phase, step) in phases.iter_mut().zip(&plan.steps) {
            let title = plan.replace_member_ids(&describe_step(plan, step));
            phase.running = title.clone();
            phase.done = title.clone();
            phase.title = title;
        }
    }
    phases
}

/// The phase that is running, a hook, or a cleanup step that runs out of order after a failure or an interruption.
struct ActivePhase {
    phase: Phase,
    is_cleanup: bool,
    began: Timestamp,
    backup_size: Option<u64>,
    /// Printed below the line of the phase.
    output: Vec<String>,
}

struct LastWait {
    /// When the wait was reported, or when the phase began.
    at: Timestamp,
    reason: String,
}

/// Why a phase ends before all its steps are done.
#[derive(Clone, Copy)]
enum EarlyEnd {
    Failed,
    InDoubt,
    /// Also a pause.
    Interrupted,
}

/// Renders the events of a run by phase.
pub struct Progress {
    ui: Arc<Ui>,
    plan: Option<Arc<Plan>>,
    phases: Vec<Phase>,
    state: State,
    current: Option<ActivePhase>,
    /// The phase that continues after the current hook.
    suspended: Option<ActivePhase>,
    last_wait: LastWait,
    transfers: TransferRates,
    warnings: Vec<String>,
}

impl Progress {
    pub fn new(ui: &Arc<Ui>) -> Self {
        Self {
            ui: Arc::clone(ui),
            plan: None,
            phases: Vec::new(),
            state: State::default(),
            current: None,
            suspended: None,
            last_wait: LastWait { at: Timestamp::UNIX_EPOCH, reason: String::new() },
            transfers: TransferRates::default(),
            warnings: Vec::new(),
        }
    }

    /// Reads the earlier events of a resumed run without showing them.
    #[must_use]
    pub fn with_earlier_events(mut self, events: &[Event]) -> Self {
        for event in events {
            self.remember(event);
        }
        self
    }

    fn remember(&mut self, event: &Event) {
        if let EventKind::Created { plan, .. } = &event.kind {
            self.phases = list_phases(plan);
            self.plan = Some(Arc::new((**plan).clone()));
        }
        if let Some(plan) = &self.plan {
            self.state.apply(plan, event);
        }
    }

    fn is_live(&self) -> bool {
        self.ui.screen.live && !self.ui.options.quiet
    }

    fn wrap_line(&self, head: &str, body: &str, reserved_columns: usize) -> String {
        let columns =
            self.ui.screen.stdout_columns.map_or(usize::MAX, |columns| columns.saturating_sub(reserved_columns));
        let body = self.plan.as_ref().map_or_else(|| body.to_owned(), |plan| plan.replace_member_ids(body));
        text::wrap(head, &escape_controls(&body), columns)
    }

    fn print(&self, text: &str) {
        if !self.ui.options.quiet {
            self.ui.event(text);
        }
    }

    /// Warnings are also shown with `--quiet`, where stdout is reserved for results.
    fn warn(&mut self, warning: &str) {
        if self.warnings.iter().any(|shown| shown == warning) {
            return;
        }
        self.warnings.push(warning.to_owned());
        if self.ui.options.quiet {
            self.ui.warn(&escape_controls(warning));
        } else {
            self.print(&self.wrap_line(
                &format!("{} ", self.ui.paint().yellow("!")),
                &self.ui.with_cluster_flags(warning),
                0,
            ));
        }
    }

    fn handle_step_start(&mut self, at: Timestamp, plan: &Plan, index: usize) {
        let step = &plan.steps[index];
        let is_cleanup = step.releases_hold() && plan.steps[..index].iter().any(|step| !self.state.is_done(&step.path));
        if !is_cleanup && self.current.as_ref().is_some_and(|current| current.phase.steps.contains(&index)) {
            return;
        }
        self.end_phase_early(at, EarlyEnd::Interrupted);
        let phase = if is_cleanup {
            let title = format!("Cleanup: {}", describe_step(plan, step));
            Some(Phase { running: title.clone(), done: title.clone(), title, steps: index..index + 1 })
        } else {
            self.phases.iter().find(|phase| phase.steps.contains(&index)).cloned()
        };
        if let Some(phase) = phase {
            self.begin_phase(at, phase, is_cleanup);
        }
    }

    fn handle_hook_start(&mut self, at: Timestamp, hook: &PlannedHook) {
        // An interrupted hook has no record of its end.
        if self.current.as_ref().is_some_and(|current| current.phase.steps.is_empty()) {
            self.end_phase_early(at, EarlyEnd::Interrupted);
        }

        let label = hook.label();
        let running = format!("Running the {label}");
        let phase = Phase { title: running.clone(), running, done: format!("Ran the {label}"), steps: 0..0 };
        self.suspended = self.current.take();
        self.begin_phase(at, phase, false);
    }

    /// A failure that does not fail the run is followed by a warning.
    fn handle_hook_end(&mut self, at: Timestamp, plan: &Plan, path: &str, has_failed: bool) {
        if self.state.find_failed_hook(plan).is_some_and(|(hook, _)| hook.path == path) {
            self.end_phase_early(at, EarlyEnd::Failed);
            return;
        }

        self.ui.bars.remove_all_lines();
        if let Some(hook) = self.current.take().filter(|_| !has_failed) {
            self.end_phase(at, &hook, &self.ui.paint().green("✓"), &hook.phase.done);
        }

        self.current = self.suspended.take();
        if let Some(current) = self.current.as_ref().filter(|_| self.is_live()) {
            self.ui.bars.show_heading(&current.phase.running);
        }
    }

    fn begin_phase(&mut self, at: Timestamp, phase: Phase, is_cleanup: bool) {
        if self.is_live() {
            self.ui.bars.remove_all_lines();
            self.ui.bars.show_heading(&phase.running);
        }
        self.last_wait = LastWait { at, reason: String::new() };
        self.current = Some(ActivePhase { phase, is_cleanup, began: at, backup_size: None, output: Vec::new() });
    }

    fn handle_call_output(&mut self, plan: &Plan, step: &PlannedStep, host: Option<&str>, output: &Value) {
        let Some(call) = step.calls.iter().find(|call| call.host.as_deref() == host) else { return };
        if let Some(note) = find_note(call) {
            self.print(&self.wrap_line("", &self.ui.with_cluster_flags(&note), 0));
            return;
        }

        let backup = Backup::from_call_output(call, output);
        if let Some(warning) = backup.as_ref().and_then(|backup| backup.warning.as_deref()) {
            self.warn(warning);
        }

        let Some(current) = &mut self.current else { return };
        // Next to "Added etcd-2", the size of a backup that is stored meanwhile would mislead.
        let steps = plan.steps.get(current.phase.steps.clone()).unwrap_or_default();
        if !steps.iter().any(|step| step.has_effect(Effects::adds_member)) {
            current.backup_size = backup.map(|backup| backup.size).or(current.backup_size);
        }

        if plan.summary.phases.is_empty() || step_output::is_for_operator(call, output) {
            let is_ambiguous = step.calls.len() > 1 || !host.is_some_and(|host| current.phase.done.contains(host));
            let lines = step_output::render_truncated(plan, output, host.filter(|_| is_ambiguous));
            // What a script has printed is data.
            let is_data = find_stdout(output).is_some();
            for line in lines {
                current.output.push(if is_data { line } else { self.ui.with_cluster_flags(&line) });
            }
        }
    }

    fn handle_step_end(&mut self, at: Timestamp, plan: &Plan, outcome: Outcome) {
        if outcome != Outcome::Done {
            self.end_phase_early(at, if outcome == Outcome::InDoubt { EarlyEnd::InDoubt } else { EarlyEnd::Failed });
            return;
        }

        let is_finished = |current: &mut ActivePhase| {
            let mut steps = plan.steps.iter().take(current.phase.steps.end).skip(current.phase.steps.start);
            current.is_cleanup || steps.all(|step| self.state.is_done(&step.path))
        };
        let Some(current) = self.current.take_if(is_finished) else { return };
        let steps = plan.steps.get(current.phase.steps.clone()).unwrap_or_default();
        if plan.summary.phases.is_empty() && steps.iter().all(step_output::is_message) {
            self.ui.bars.remove_all_lines();
            return;
        }

        let size = current.backup_size.map_or_default(|size| format!(" ({})", text::format_bytes(size)));
        self.end_phase(at, &current, &self.ui.paint().green("✓"), &format!("{}{size}", current.phase.done));
    }

    /// Ends the current phase and the suspended one, if there are any.
    fn end_phase_early(&mut self, at: Timestamp, end: EarlyEnd) {
        let paint = self.ui.paint();
        let (mark, suffix) = match end {
            EarlyEnd::InDoubt => (paint.yellow("?"), " (outcome unknown)"),
            EarlyEnd::Failed => (paint.red("✗"), ""),
            EarlyEnd::Interrupted if self.state.paused.is_some() && !self.state.stopping => {
                (paint.yellow("!"), " (paused)")
            }
            EarlyEnd::Interrupted => (paint.yellow("!"), " (interrupted)"),
        };
        for current in self.current.take().into_iter().chain(self.suspended.take()) {
            self.end_phase(at, &current, &mark, &format!("{}{suffix}", current.phase.running));
        }
    }

    fn end_phase(&self, at: Timestamp, current: &ActivePhase, mark: &str, description: &str) {
        self.ui.bars.remove_all_lines();
        let line = self.wrap_line(&format!("{mark} "), description, DURATION_WIDTH);
        let took = closing::format_duration(at.duration_since(current.began).unsigned_abs());
        let margin = self.ui.screen.stdout_columns.map_or(RIGHT_MARGIN, |columns| columns.min(RIGHT_MARGIN));
        let used = text::width(line.rsplit('\n').next().unwrap_or_default()) + took.len();
        let gap = " ".repeat(margin.saturating_sub(used).max(2));
        self.print(&format!("{line}{gap}{}", self.ui.paint().dim(&took)));
        for line in &current.output {
            self.print(&self.wrap_line("  ", line, 0));
        }
    }

    /// Reports a long wait where there is no spinner.
    fn report_wait(&mut self, at: Timestamp, host: Option<&str>, reason: &str) {
        let reason = host.map_or_else(|| reason.to_owned(), |host| format!("{host}: {reason}"));
        let interval = if reason == self.last_wait.reason { REPEAT_INTERVAL } else { WAIT_INTERVAL };
        if at.duration_since(self.last_wait.at).as_secs() < interval {
            return;
        }
        let line = match &self.current {
            Some(current) => format!("{} ({reason})", current.phase.running),
            None => reason.clone(),
        };
        self.print(&self.wrap_line("… ", &self.ui.with_cluster_flags(&line), 0));
        self.last_wait = LastWait { at, reason };
    }

    fn handle_run_start(&mut self, at: Timestamp, plan: &Plan) {
        self.last_wait = LastWait { at, reason: String::new() };
        if self.is_live() {
            if plan.changes_anything() {
                self.ui.info("");
            }
            self.ui.bars.show_heading(if plan.locks_hosts() { "Locking the hosts" } else { "Checking the cluster" });
        }
    }

    /// The engine verifies the promises of the plan between phases, which takes a while with a large database.
    fn show_verification_heading(&self, plan: &Plan) {
        if self.is_live() && self.current.is_none() && plan.locks_hosts() {
            self.ui.bars.show_heading("Verifying the cluster");
        }
    }

    fn handle_run_end(&mut self, at: Timestamp, outcome: RunOutcome) {
        let end = if outcome == RunOutcome::InDoubt { EarlyEnd::InDoubt } else { EarlyEnd::Interrupted };
        self.end_phase_early(at, end);
        self.ui.bars.remove_all_lines();
        if outcome != RunOutcome::Done && !self.state.calls.is_empty() {
            self.ui.info("");
        }
    }
}

impl Renderer for Progress {
    fn show(&mut self, event: &Event) {
        self.remember(event);
        let Some(plan) = self.plan.clone() else { return };

        let index_of = |path: &str| plan.steps.iter().position(|step| step.path == path);
        match &event.kind {
            EventKind::Confirmed { .. } => self.handle_run_start(event.at, &plan),
            EventKind::StepStarted { step } => {
                if let Some(index) = index_of(step) {
                    self.handle_step_start(event.at, &plan, index);
                }
            }
            // The wait before the call is over, and the call may report nothing for minutes.
            EventKind::CallStarted { host, .. } => self.ui.bars.remove_line(host.as_deref().unwrap_or_default()),
            EventKind::CallEnded { step, host, end } => {
                self.ui.bars.remove_line(host.as_deref().unwrap_or_default());
                if let (Some(index), CallEnd::Done { output, .. }) = (index_of(step), end) {
                    self.handle_call_output(&plan, &plan.steps[index], host.as_deref(), output);
                }
                if let Some(note) =
                    self.state.find_open_hook_step(&plan, step).and_then(|step| find_note(step.calls.first()?))
                {
                    self.print(&self.wrap_line("", &note, 0));
                }
            }
            EventKind::HookStarted { hook, .. } => {
                if let Some(hook) = plan.hook(hook) {
                    self.handle_hook_start(event.at, hook);
                }
            }
            EventKind::HookEnded { hook, error } => self.handle_hook_end(event.at, &plan, hook, error.is_some()),
            EventKind::Locked { .. } => self.show_verification_heading(&plan),
            EventKind::StepEnded { outcome, .. } => {
                self.handle_step_end(event.at, &plan, *outcome);
                if *outcome == Outcome::Done {
                    self.show_verification_heading(&plan);
                }
            }
            EventKind::Waiting { host, text, .. } if self.is_live() => {
                self.ui.bars.show_reason(host.as_deref().unwrap_or_default(), &plan.replace_member_ids(text));
            }
            EventKind::Waiting { host, text, .. } => self.report_wait(event.at, host.as_deref(), text),
            EventKind::Progress { host, done, total, .. } if self.is_live() => {
                self.ui.bars.show_transfer(host.as_deref().unwrap_or_default(), *done, *total);
            }
            EventKind::Progress { step, host, done, total } => {
                let text = self.transfers.describe(event.at, step, host.as_deref(), *done, *total);
                self.report_wait(event.at, host.as_deref(), &text);
            }
            EventKind::Ended { outcome, .. } => self.handle_run_end(event.at, *outcome),
            EventKind::Verified { enforced: true, broken, .. } if !broken.is_empty() => {
                self.end_phase_early(event.at, EarlyEnd::Failed);
            }
            EventKind::Verified { .. } => self.ui.bars.remove_line(""),
            _ => {}
        }

        for warning in event.kind.warnings() {
            self.warn(&warning);
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.ui.set_status(None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ui::screen::Screen;
    use crate::ui::{OutputOptions, sample};

    #[test]
    fn the_reason_of_a_wait_disappears_when_the_call_is_made() {
        let (ui, _) = Ui::captured(OutputOptions::default(), Screen { live: true, ..Screen::plain(80) });
        let events = sample::events();
        let find = |test: fn(&EventKind) -> bool| events.iter().find(|event| test(&event.kind)).unwrap();
        let mut progress = Progress::new(&ui).with_earlier_events(&events[..1]);

        progress.show(find(|kind| matches!(kind, EventKind::Waiting { .. })));
        assert!(ui.bars.has_line("etcd-2"));

        progress.show(find(|kind| matches!(kind, EventKind::CallStarted { .. })));
        assert!(!ui.bars.has_line("etcd-2"));
    }
}
