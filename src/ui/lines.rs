//! Events as plain lines: for runs without a terminal, for the scrollback above the live lines, and for the record of an earlier run.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use super::paint::Tone;
use super::step_description::{describe_step, find_message};
use super::text::escape_controls;
use super::transfer_rate::TransferRates;
use super::{Ui, step_output, text};
use crate::base::duration::Span;
use crate::engine::event::{CallEnd, Event, EventKind, Outcome, Renderer, RunOutcome};
use crate::engine::plan::hooks::PlannedHook;
use crate::engine::plan::types::{Plan, PlannedStep};

/// Without a terminal, a line about the same wait is printed at most this often, in seconds.
const WAITING_INTERVAL: i64 = 10;
/// The key of the whole run in `began`: no step has this path.
const WHOLE_RUN: &str = "";
/// As wide as `13:04:05  `.
const TIME_INDENT: &str = "          ";

/// Prints lines on stdout. The same for a run as it happens and for its journal.
pub struct Lines {
    ui: Arc<Ui>,
    plan: Option<Box<Plan>>,
    /// When the step, or the call on a host, began.
    began: BTreeMap<String, Timestamp>,
    /// When a line about waiting was last printed, by step and host.
    last_waiting: BTreeMap<String, Timestamp>,
    transfers: TransferRates,
    /// These are the events of a run that is over.
    from_record: bool,
}

impl Lines {
    pub fn new(ui: &Arc<Ui>) -> Self {
        Self {
            ui: Arc::clone(ui),
            plan: None,
            began: BTreeMap::new(),
            last_waiting: BTreeMap::new(),
            transfers: TransferRates::default(),
            from_record: false,
        }
    }

    /// For the events of a journal: the end of the run is described in full.
    #[must_use]
    pub fn from_record(self) -> Self {
        Self { from_record: true, ..self }
    }

    /// Reads the events of a resumed run without showing them again.
    #[must_use]
    pub fn with_earlier_events(mut self, events: &[Event]) -> Self {
        for event in events {
            self.remember(event);
        }
        self
    }

    /// Remembers what the lines of later events need.
    pub(super) fn remember(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Created { plan, .. } => {
                self.plan = Some(plan.clone());
                self.began.insert(WHOLE_RUN.to_owned(), event.at);
            }
            EventKind::StepStarted { step } => {
                self.began.insert(step.clone(), event.at);
            }
            EventKind::CallStarted { step, host, .. } => {
                self.began.insert(build_call_key(step, host.as_deref()), event.at);
            }
            _ => {}
        }
    }

    fn find_step(&self, step: &str) -> Option<&PlannedStep> {
        self.plan.as_ref()?.steps.iter().find(|planned| planned.path == step)
    }

    /// `3/12`, as wide as the widest.
    fn format_step_number(&self, step: &str) -> String {
        let steps = self.plan.as_ref().map_or(&[][..], |plan| &plan.steps);
        let index = steps.iter().position(|planned| planned.path == step);
        index.map_or_else(String::new, |index| {
            let number = index + 1;
            let count = steps.len();
            let digits = steps.len().to_string().len();
            format!("{number:>digits$}/{count} ")
        })
    }

    fn print_with_time(&self, at: Timestamp, body: &str) {
        let head = format!("{}  ", at.strftime("%H:%M:%S"));
        self.print_wrapped(&head, body);
    }

    fn print_wrapped(&self, head: &str, body: &str) {
        let width = self.ui.screen.stdout_columns.unwrap_or(usize::MAX);
        let body = match &self.plan {
            Some(plan) => self.ui.cluster_flags().add_to_log(plan, &self.replace_member_ids(body)),
            None => self.ui.with_cluster_flags(body),
        };
        self.ui.event(&text::wrap(head, &body, width));
    }

    pub(super) fn replace_member_ids(&self, text: &str) -> String {
        self.plan.as_ref().map_or_else(|| text.to_owned(), |plan| plan.replace_member_ids(text))
    }

    /// `3/12 etcd-2: stop etcd`.
    pub(super) fn render_step_line(&self, step: &str) -> String {
        let what = match (&self.plan, self.find_step(step)) {
            (Some(plan), Some(planned)) => describe_step(plan, planned),
            _ => step.to_owned(),
        };
        format!("{}{}", self.format_step_number(step), self.replace_member_ids(&what))
    }

    /// The output of a successful call. Its lines are prefixed with `host` if it is given.
    fn render_output(&self, output: &Value, host: Option<&str>) -> Vec<String> {
        match &self.plan {
            Some(plan) if self.ui.options.verbose == 0 => step_output::render_truncated(plan, output, host),
            _ => step_output::render_in_full(output, host),
        }
    }

    /// A successful step in one line. If its calls have several messages, these follow below.
    pub(super) fn print_finished_step(&self, at: Timestamp, events: &[Event]) {
        let mut messages: Vec<String> = Vec::new();
        let mut title = String::new();
        let mut took = String::new();
        let mut was_already_done = true;
        let calls = events.iter().filter(|event| matches!(event.kind, EventKind::CallEnded { .. })).count();
        for event in events {
            match &event.kind {
                EventKind::StepStarted { step } => {
                    title = self.render_step_line(step);
                    took = self.describe_elapsed(at, step);
                }
                EventKind::CallEnded { host, end: CallEnd::Done { output, already }, .. } => {
                    was_already_done &= already;
                    let message = self.render_output(output, host.as_deref().filter(|_| calls > 1)).join("\n");
                    if !message.is_empty() && !messages.contains(&message) {
                        messages.push(message);
                    }
                }
                _ => {}
            }
        }

        let remark = if was_already_done { " (already done)" } else { "" };
        let (first, rest) = match messages.as_slice() {
            [only] => only.split_once('\n').unwrap_or((only, "")),
            _ => ("", ""),
        };
        let first = if first.is_empty() || title.contains(first) { String::new() } else { format!(": {first}") };
        self.print_with_time(at, &format!("{} {title}{first}{remark}{took}", self.ui.paint().green("✓")));

        let several = if messages.len() > 1 { messages.as_slice() } else { &[] };
        for line in several.iter().flat_map(|message| message.lines()).chain(rest.lines()) {
            self.print_wrapped(&format!("{TIME_INDENT}  "), line);
        }
    }

    fn print_call_end(&self, at: Timestamp, step: &str, host: Option<&str>, end: &CallEnd) {
        let paint = self.ui.paint();
        let on = format_host_prefix(host);
        match end {
            CallEnd::Done { already: true, output } => {
                let text = find_message(output).and_then(|message| message.lines().next());
                let message = text.map_or_else(String::new, |message| format!(": {}", escape_controls(message)));
                self.print_with_time(at, &format!("  {}{on} already done{message}", paint.green("✓")));
            }
            CallEnd::Done { output, .. } => {
                let took = self.describe_elapsed(at, &build_call_key(step, host));
                let mut lines = self.render_output(output, None).into_iter();
                let first = lines.next().unwrap_or_else(|| "done".to_owned());
                self.print_with_time(at, &format!("  {}{on} {first}{took}", paint.green("✓")));
                for line in lines {
                    self.print_wrapped(&format!("{TIME_INDENT}    "), &line);
                }
            }
            CallEnd::Failed { why: reason, hint, .. } => {
                self.print_with_time(
                    at,
                    &format!("  {}{on} failed: {why}", paint.red("✗"), why = escape_controls(reason)),
                );
                if let Some(hint) = hint {
                    let hint = self.ui.with_cluster_flags(&escape_controls(&hint.to_string()));
                    self.print_wrapped(TIME_INDENT, &format!("  {} {hint}", paint.cyan("hint:")));
                }
            }
            CallEnd::InDoubt { why: reason } => {
                self.print_with_time(
                    at,
                    &format!("  {}{on} in doubt: {why}", paint.yellow("?"), why = escape_controls(reason)),
                );
            }
        }
    }

    /// ` in 2.1s`, if it took long enough to matter.
    fn describe_elapsed(&self, at: Timestamp, key: &str) -> String {
        let Some(began) = self.began.get(key) else {
            return String::new();
        };
        let seconds = at.duration_since(*began).as_secs_f64();
        if seconds < 0.95 {
            String::new()
        } else if seconds < 60.0 {
            format!(" in {seconds:.1}s")
        } else {
            format!(" in {}", Span(std::time::Duration::from_secs_f64(seconds.round())))
        }
    }

    fn report_wait(&mut self, at: Timestamp, step: &str, host: Option<&str>, what: &str) {
        let key = build_call_key(step, host);
        let since = self.last_waiting.get(&key).or_else(|| self.began.get(&key)).copied();
        if since.is_some_and(|since| at.duration_since(since).as_secs() < WAITING_INTERVAL) {
            return;
        }
        self.last_waiting.insert(key, at);
        if since.is_some() {
            self.print_with_time(at, &format!("  …{} {}", format_host_prefix(host), escape_controls(what)));
        }
    }

    fn print_run_end(&self, at: Timestamp, outcome: RunOutcome, what: &str) {
        let (word, tone) = match outcome {
            RunOutcome::Done => ("done", Tone::Good),
            RunOutcome::DoneUncleanly => ("done, but cleanup failed", Tone::Warning),
            RunOutcome::Failed => ("failed", Tone::Bad),
            RunOutcome::InDoubt => ("in doubt", Tone::Warning),
            RunOutcome::Stopped => ("stopped", Tone::Warning),
            RunOutcome::Refused => ("refused", Tone::Bad),
        };
        let head = self.ui.paint().tone(tone, word);
        // The message of a failed run is this command's error: shown once.
        let body = if what.is_empty() || outcome == RunOutcome::Done || !self.from_record {
            let run = self.plan.as_ref().map_or_else(String::new, |plan| format!("run {}: ", plan.run));
            let took = if outcome == RunOutcome::Done { self.describe_elapsed(at, WHOLE_RUN) } else { String::new() };
            format!("{run}{head}{took}")
        } else {
            let rest = what.strip_prefix(word).unwrap_or(what).trim_start_matches([':', ';', ',', ' ']);
            format!("{head}: {}", escape_controls(rest))
        };
        self.print_with_time(at, &body);
    }

    fn print_run_event(&self, event: &Event) {
        match &event.kind {
            EventKind::Created { plan, operator, .. } => {
                let run = &plan.run;
                let title = &plan.title;
                let cluster = &plan.cluster.name;
                let who = &operator.who;
                let day = event.at.strftime("%Y-%m-%d");
                self.print_with_time(event.at, &format!("run {run}: {title} (cluster {cluster}, by {who}, {day} UTC)"));
            }
            EventKind::Confirmed { how, from, .. } => {
                let from = if *from == 0 { String::new() } else { format!(" from step {}", from + 1) };
                self.print_with_time(event.at, &format!("confirmed{from} ({how})"));
            }
            EventKind::Locked { hosts, unreachable } => {
                let mut body = format!("locked: {}", format_host_list(hosts));
                if !unreachable.is_empty() {
                    body.push_str(&format!("; not locked: {}", format_host_list(unreachable)));
                }
                self.print_with_time(event.at, &body);
            }
            EventKind::Resumed { operator, adopted_from } => {
                let from =
                    adopted_from.as_ref().map_or_else(String::new, |host| format!(", with the journal from {host}"));
                self.print_with_time(event.at, &format!("resumed by {}{from}", operator.who));
            }
            EventKind::Interrupted { how } => {
                self.print_with_time(event.at, &format!("{}: {how}", self.ui.paint().yellow("interrupted")));
            }
            EventKind::Verified { broken, unverified, .. }
                if broken.is_empty() && unverified.is_empty() && !self.ui.options.quiet =>
            {
                self.print_with_time(event.at, "verified the promises of the plan");
            }
            EventKind::Ended { outcome, text } => self.print_run_end(event.at, *outcome, text),
            EventKind::Paused { instruction, .. } => {
                self.print_with_time(
                    event.at,
                    &format!("{} {}", self.ui.paint().yellow("paused:"), escape_controls(instruction)),
                );
            }
            EventKind::HookStarted { hook, outcome } => {
                let label = self.plan.as_ref().and_then(|plan| plan.hook(hook)).map(PlannedHook::label);
                let outcome = outcome.map_or_default(|outcome| format!(" (outcome: {})", outcome.name()));
                self.print_with_time(
                    event.at,
                    &escape_controls(&format!("{}{outcome}", label.as_ref().unwrap_or(hook))),
                );
            }
            EventKind::Abandoned { operator } => {
                self.print_with_time(event.at, &format!("{} by {}", self.ui.paint().yellow("abandoned"), operator.who));
            }
            _ => {}
        }

        for warning in event.kind.warnings() {
            self.print_with_time(event.at, &escape_controls(&warning));
        }
    }

    /// Whether `--quiet` hides the event: it leaves failures and the end of the run.
    fn is_hidden(&self, event: &Event) -> bool {
        self.ui.options.quiet
            && !matches!(
                &event.kind,
                EventKind::CallEnded { end: CallEnd::Failed { .. } | CallEnd::InDoubt { .. }, .. }
                    | EventKind::Message { .. }
                    | EventKind::Verified { .. }
                    | EventKind::Reverting { .. }
                    | EventKind::Interrupted { .. }
                    | EventKind::Ended { .. }
            )
    }
}

impl Renderer for Lines {
    fn show(&mut self, event: &Event) {
        self.remember(event);
        if self.is_hidden(event) {
            return;
        }
        match &event.kind {
            EventKind::StepStarted { step } => self.print_with_time(event.at, &self.render_step_line(step)),
            EventKind::CallStarted { host, attempt, .. } if *attempt > 1 => {
                let on = format_host_prefix(host.as_deref());
                self.print_with_time(event.at, &format!("  …{on} attempt {attempt}"));
            }
            EventKind::CallEnded { step, host, end } => self.print_call_end(event.at, step, host.as_deref(), end),
            EventKind::StepEnded { step, outcome } => {
                let several = self.find_step(step).is_some_and(|planned| planned.calls.len() > 1);
                if several && *outcome != Outcome::Done {
                    let number = self.format_step_number(step);
                    let word = if *outcome == Outcome::Failed { "failed" } else { "is in doubt" };
                    self.print_with_time(event.at, &format!("  step {number}{word}"));
                }
            }
            // On a terminal, live lines replace these two.
            EventKind::Waiting { step, host, text } => self.report_wait(event.at, step, host.as_deref(), text),
            EventKind::Progress { step, host, done, total } => {
                let text = self.transfers.describe(event.at, step, host.as_deref(), *done, *total);
                self.report_wait(event.at, step, host.as_deref(), &text);
            }
            EventKind::Output { host, line, .. } if self.ui.options.verbose > 0 => {
                let on = host.as_ref().map_or_else(String::new, |host| format!("{host} "));
                self.print_wrapped(&format!("{TIME_INDENT}  {on}| "), &escape_controls(line));
            }
            _ => self.print_run_event(event),
        }
    }
}

fn build_call_key(step: &str, host: Option<&str>) -> String {
    host.map_or_else(|| step.to_owned(), |host| format!("{step}@{host}"))
}

/// ` etcd-1:`, or nothing.
fn format_host_prefix(host: Option<&str>) -> String {
    host.map_or_else(String::new, |host| format!(" {host}:"))
}

fn format_host_list(hosts: &[String]) -> String {
    if hosts.is_empty() { "none".to_owned() } else { hosts.join(", ") }
}

#[cfg(test)]
mod tests;
