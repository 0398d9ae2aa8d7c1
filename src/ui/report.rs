//! The report of a run, for colleagues: what was requested, what was done, what was lost and what remains to be done.

mod html;
mod markdown;
pub mod record;
mod rows;

use super::paint::Paint;
use super::plan_view::{self, View};
use super::step_description::{find_message, find_note, find_question};
use super::{closing, runs_view, step_output};
use crate::base::hint::etcdops;
use crate::cluster::model::{Model, ModelMember};
use crate::engine::event::{CallEnd, EventKind, RunOutcome};
use crate::engine::plan::types::Plan;
use crate::engine::run::left_behind;
use crate::engine::run::state::CallState;
use crate::engine::run::store::StoredRun;
use crate::step::Risk;

use rows::{CallRow, list_calls};

/// The form of a report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum ReportForm {
    /// One page without other files, for a browser and for printing.
    #[default]
    Html,
    /// For a ticket or a repository.
    Markdown,
}

impl ReportForm {
    pub const fn file_extension(self) -> &'static str {
        match self {
            Self::Html => "html",
            Self::Markdown => "md",
        }
    }
}

/// The parts of a report, in order. All texts are as they were recorded: each form escapes them.
enum ReportPart {
    Heading(&'static str),
    /// A phase above its steps.
    Subheading(String),
    Text(String),
    /// Name and value.
    Facts(Vec<(&'static str, String)>),
    List(Vec<String>),
    Numbered(Vec<String>),
    Table(Vec<&'static str>, Vec<Vec<String>>),
    Steps(Vec<CallRow>),
    /// Text with its own line breaks.
    Verbatim(String),
}

/// The state of the run, as it is shown next to the title.
struct OutcomeBadge {
    label: &'static str,
    is_good: bool,
}

/// The whole report.
pub fn render(stored: &StoredRun, form: ReportForm) -> String {
    let standing = runs_view::build_row(stored).state;
    let outcome = OutcomeBadge { label: standing.label(), is_good: standing == runs_view::RunStanding::Done };
    let parts = collect_parts(stored);
    let title = &stored.plan.title;
    match form {
        ReportForm::Html => html::render_page(title, &outcome, &parts),
        ReportForm::Markdown => markdown::render_page(title, &outcome, &parts),
    }
}

fn collect_parts(stored: &StoredRun) -> Vec<ReportPart> {
    let plan = &stored.plan;
    let calls = list_calls(stored);
    let mut parts = vec![ReportPart::Facts(list_facts(stored))];
    let losses = build_list_or_none(list_losses(plan, &calls), ReportPart::List);
    parts.extend([ReportPart::Heading("Data loss and warnings"), losses]);
    parts.extend([
        ReportPart::Heading("Next steps"),
        build_list_or_none(list_remaining_work(stored), ReportPart::Numbered),
    ]);

    let rows = build_member_rows(plan, &calls);
    if !rows.is_empty() {
        parts.extend([ReportPart::Heading("Members"), ReportPart::Table(vec!["Member", "Before", "After"], rows)]);
    }

    if !calls.is_empty() {
        parts.push(ReportPart::Heading("Timeline"));
        parts.extend(build_timeline(plan, calls));
    }

    let messages = list_messages(stored);
    if !messages.is_empty() {
        parts.extend([ReportPart::Heading("Messages"), ReportPart::List(messages)]);
    }

    if !plan.requires.is_empty() {
        let rows = plan.requires.iter().map(|check| {
            let result = if check.accepted { "failed, overridden" } else { "passed" };
            vec![check.text.clone(), check.saw.clone(), result.to_owned()]
        });
        let table = ReportPart::Table(vec!["Check", "Found", "Result"], rows.collect());
        parts.extend([ReportPart::Heading("Safety checks"), table]);
    }

    let whole = plan_view::render(plan, &View::new(100, Paint::PLAIN));
    parts.extend([ReportPart::Heading("Plan"), ReportPart::Verbatim(whole)]);
    parts
}

fn build_list_or_none(items: Vec<String>, list: fn(Vec<String>) -> ReportPart) -> ReportPart {
    if items.is_empty() { ReportPart::Text("None.".to_owned()) } else { list(items) }
}

/// The calls under their phases. Notes are not work that was done, so they are omitted.
fn build_timeline(plan: &Plan, mut calls: Vec<CallRow>) -> Vec<ReportPart> {
    calls.retain(|call| !step_output::is_message(&plan.steps[call.number - 1]));
    if plan.summary.phases.is_empty() {
        return vec![ReportPart::Steps(calls)];
    }
    let mut parts = Vec::new();
    for (phase, number) in plan.summary.phases.iter().zip(1..) {
        let own: Vec<CallRow>;
        (own, calls) = calls.into_iter().partition(|call| phase.steps.contains(&(call.number - 1)));
        parts.push(ReportPart::Subheading(format!("{number}. {}", phase.title)));
        parts.push(if own.is_empty() { ReportPart::Text("Not run.".to_owned()) } else { ReportPart::Steps(own) });
    }
    parts
}

enum TextSpan<'t> {
    Prose(&'t str),
    /// The text between a pair of backticks.
    Code(&'t str),
}

/// A text with an unpaired backtick is all prose.
fn split_code_spans(text: &str) -> Vec<TextSpan<'_>> {
    let parts: Vec<&str> = text.split('`').collect();
    if parts.len().is_multiple_of(2) {
        return vec![TextSpan::Prose(text)];
    }

    let mut spans = Vec::new();
    for (index, part) in parts.into_iter().enumerate() {
        spans.push(if index.is_multiple_of(2) { TextSpan::Prose(part) } else { TextSpan::Code(part) });
    }
    spans
}

fn list_facts(stored: &StoredRun) -> Vec<(&'static str, String)> {
    let plan = &stored.plan;
    let mut facts = vec![("Run", plan.run.to_string()), ("Cluster", plan.cluster.name.clone())];
    facts.push(("Runbook", format!("{} (etcdops {})", plan.runbook, plan.made_by)));

    let mut parameters = plan_view::format_parameters(plan);
    parameters.retain(|parameter| parameter.split_once('=').is_none_or(|(_, value)| !value.is_empty()));
    if !parameters.is_empty() {
        facts.push(("Parameters", plan.replace_member_ids(&parameters.join(" "))));
    }
    if !plan.dead.is_empty() {
        facts.push(("Declared dead", plan.dead.join(", ")));
    }

    for event in &stored.events {
        let at = event.at.strftime("%Y-%m-%d %H:%M:%S UTC");
        facts.push(match &event.kind {
            EventKind::Created { operator, .. } => ("Started", format!("{at} by {}", operator.who)),
            EventKind::Confirmed { how, .. } => ("Confirmation", how.clone()),
            EventKind::Resumed { operator, adopted_from } => {
                let from = adopted_from.as_ref().map(|host| format!(", with the journal from {host}"));
                ("Resumed", format!("{at} by {}{}", operator.who, from.unwrap_or_default()))
            }
            EventKind::Ended { outcome, .. } => {
                ("Ended", format!("{at}, {}", runs_view::RunStanding::from_outcome(*outcome).label()))
            }
            EventKind::Paused { instruction, .. } => ("Paused", format!("{at}: {instruction}")),
            EventKind::Abandoned { operator } => ("Abandoned", format!("{at} by {}", operator.who)),
            EventKind::HookEnded { hook, error } => {
                let Some(hook) = stored.plan.hook(hook) else { continue };
                match error {
                    Some(error) => ("Hook", format!("{at}: the {} failed: {error}", hook.label())),
                    None => ("Hook", format!("{at}: ran the {}", hook.label())),
                }
            }
            _ => continue,
        });
    }
    facts
}

/// The warnings of the run, and the reason for its end unless a step shows it.
fn list_messages(stored: &StoredRun) -> Vec<String> {
    let step_shows_cause =
        stored.state.broken_promises.is_empty() && stored.state.calls.values().any(|call| call.output().is_none());
    let last = stored.events.iter().rposition(|event| matches!(event.kind, EventKind::Ended { .. }));
    let texts = stored.events.iter().enumerate().flat_map(|(index, event)| match &event.kind {
        EventKind::Ended { outcome: RunOutcome::Done, .. } => Vec::new(),
        EventKind::Ended { text, .. } if Some(index) == last && stored.state.ended.is_some() && !step_shows_cause => {
            vec![text.clone()]
        }
        kind => kind.warnings(),
    });
    texts.collect()
}

/// The declared data loss and warnings, and the losses of the steps that were started.
fn list_losses(plan: &Plan, calls: &[CallRow]) -> Vec<String> {
    let is_started = |number: usize| calls.iter().any(|call| call.number == number);
    let started = plan.steps.iter().zip(1..).filter(|(_, number)| is_started(*number));
    let mut lost: Vec<String> = plan.summary.data_loss.iter().map(|loss| format!("Data loss: {loss}")).collect();
    lost.extend(plan.summary.warnings.iter().cloned());
    for call in started.flat_map(|(step, _)| &step.calls) {
        for text in call.loses.clone().into_iter().chain(find_question(call)) {
            if !lost.contains(&text) {
                lost.push(text);
            }
        }
    }
    lost
}

fn list_remaining_work(stored: &StoredRun) -> Vec<String> {
    let plan = &stored.plan;
    let state = &stored.state;

    let mut work = Vec::new();
    for call in left_behind::describe_unknown_outcomes(stored) {
        work.push(format!("Check a step whose outcome is unknown: {call}"));
    }
    for leftover in left_behind::describe_leftovers(plan, state) {
        work.push(format!("Revert a temporary change: {leftover}"));
    }

    if runs_view::determine_standing(state).is_resumable() {
        work.push(format!("Resume the run: {}", etcdops("resume").arg(&plan.run)));
    }
    if state.ended == Some(RunOutcome::Done) {
        work.extend(closing::describe_next_steps(plan));
    }

    if !plan.summary.next_steps.is_empty() {
        return work;
    }

    // Runbooks without declared next steps describe the remaining work in notes.
    work.extend(plan.notes.iter().filter(|note| plan_view::short::is_worth_showing(note)).cloned());
    let changes = plan.steps.iter().skip_while(|step| step.risk == Risk::ReadOnly);
    for step in changes.filter(|step| state.is_done(&step.path)) {
        for call in &step.calls {
            work.extend(find_note(call));
            if call.effects().reports_members() {
                let output = state.call(&step.path, call.host.as_deref()).and_then(CallState::output);
                work.extend(output.and_then(find_message).map(str::to_owned));
            }
        }
    }
    work
}

/// Each member before the run, and after the last step that was done.
fn build_member_rows(plan: &Plan, calls: &[CallRow]) -> Vec<Vec<String>> {
    let before = &plan.baseline.model;

    let is_done = |number: usize| {
        let mut own = calls.iter().filter(|call| call.number == number).peekable();
        own.peek().is_some() && own.all(|call| matches!(call.end, Some(CallEnd::Done { .. })))
    };
    let done = plan.steps.iter().enumerate().filter(|(index, _)| is_done(index + 1));
    let after = done.filter_map(|(_, step)| step.model_after.as_ref()).next_back();
    let after = &after.unwrap_or(before).forecast();

    let mut names: Vec<&str> = before.members.iter().map(member_name).collect();
    for member in after.members.iter().map(member_name) {
        if !names.contains(&member) {
            names.push(member);
        }
    }

    let mut rows = Vec::new();
    for name in names {
        rows.push(vec![name.to_owned(), describe_member(before, name), describe_member(after, name)]);
    }

    if !rows.is_empty() {
        let render_quorum = |model: &Model| plan_view::short::render_quorum(model, Paint::PLAIN);
        rows.push(vec!["quorum".to_owned(), render_quorum(before), render_quorum(after)]);
    }
    rows
}

fn describe_member(model: &Model, name: &str) -> String {
    let Some(member) = model.members.iter().find(|member| member_name(member) == name) else {
        return "not a member".to_owned();
    };

    let role = if member.learner { "learner" } else { "voter" };
    let state = match (member.up, member.id) {
        (true, _) => "up",
        (false, Some(id)) if model.waiting.contains(&id) => "running without quorum",
        (false, _) if !model.has_quorum() => "not serving",
        (false, _) => "down",
    };
    format!("{role}, {state}")
}

/// The member's name, or its host if it had not started when the plan was made.
fn member_name(member: &ModelMember) -> &str {
    match (member.name.as_str(), &member.host) {
        ("", Some(host)) => host,
        ("", None) => "(not started)",
        (name, _) => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::event::{Event, Outcome};
    use crate::engine::run::state::State;
    use crate::ui::sample;

    fn build_stored_run(name: &str) -> StoredRun {
        let mut events = sample::events();
        let end = |event: &Event| matches!(&event.kind, EventKind::CallEnded { step, .. } if step.ends_with("/stop"));
        let place = events.iter().position(end).unwrap();
        // The sample leaves out what no line shows.
        let mut ended = events[place].clone();
        ended.kind = EventKind::StepEnded { step: "restart[etcd-2]/stop".to_owned(), outcome: Outcome::Done };
        events.insert(place + 1, ended);
        events.iter_mut().zip(1..).for_each(|(event, seq)| event.seq = seq);
        let mut plan = sample::plan();
        plan.title = format!("Restart {name}");
        plan.notes = vec![name.to_owned()];
        StoredRun {
            id: plan.run.clone(),
            state: State::try_from_events(&plan, &events).unwrap(),
            plan,
            events,
            bytes: 0,
        }
    }

    #[test]
    fn markup_in_a_name_is_escaped_in_both_forms() {
        let name = "<script>alert(1)</script> [a](http://x) | *b* \"'\u{202e}";
        let page = render(&build_stored_run(name), ReportForm::Html);
        assert!(!page.contains("<script") && !page.contains('\u{202e}'), "{page}");
        assert!(page.contains("&lt;script&gt;"), "{page}");
        assert!(!page.contains("http://x\"") && page.contains("default-src 'none'"), "{page}");
        let text = render(&build_stored_run(name), ReportForm::Markdown);
        let lines = text.lines().filter(|line| !line.starts_with("    "));
        let outside = lines.collect::<Vec<_>>().join("\n");
        assert!(!outside.contains("<script") && !outside.contains("[a]("), "{text}");
    }

    #[test]
    fn backticks_become_code_and_empty_parameters_are_omitted() {
        let mut stored = build_stored_run("etcd-2");
        stored.plan.parameters.insert("then".to_owned(), "".into());
        assert!(render(&stored, ReportForm::Html).contains("<code>ss -ltnp</code>"));
        assert!(render(&stored, ReportForm::Markdown).contains(" `ss -ltnp` "));
        assert!(list_facts(&stored).iter().all(|(_, value)| !value.contains("then=")));
    }

    #[test]
    fn a_member_that_runs_without_quorum_is_not_down() {
        let mut plan = sample::plan();
        plan.baseline.model = crate::engine::plan::sample::model(&["etcd-1", "etcd-2", "etcd-3"]);
        let survivor = plan.baseline.model.members[0].id;
        plan.baseline.model.waiting.extend(survivor);
        assert_eq!(build_member_rows(&plan, &[])[0][1], "voter, running without quorum");
    }

    #[test]
    fn the_report_has_what_was_done_lost_and_left() {
        for form in [ReportForm::Html, ReportForm::Markdown] {
            let page = render(&build_stored_run("etcd-2"), form);
            for part in [
                "Restart etcd",
                "serves no clients until it is started",
                "address already in use",
                "failed",
                "etcdops resume",
                "3 of 3, can lose 1",
                "tools",
            ] {
                assert!(page.replace('\\', "").contains(part), "{part}: {page}");
            }
        }
    }
}
