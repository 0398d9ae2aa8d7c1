//! The report of a run, for colleagues: what was requested, what was done, what was lost and what remains to be done.

mod html;
mod markdown;
mod rows;

use super::paint::Paint;
use super::plan_view::{self, View};
use super::runs_view;
use super::step_words::{message, note, warning};
use crate::base::clock::rfc3339;
use crate::base::duration::in_seconds;
use crate::cluster::model::{Model, ModelMember};
use crate::engine::event::{CallEnd, EventKind};
use crate::engine::plan::types::Plan;
use crate::engine::run::left;
use crate::engine::run::state::CallState;
use crate::engine::run::store::Stored;
use crate::step::Risk;

use rows::{CallRow, calls};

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
    /// The ending of a file's name.
    pub const fn ending(self) -> &'static str {
        match self {
            Self::Html => "html",
            Self::Markdown => "md",
        }
    }
}

/// The parts of a report, in order. All texts are as they were recorded: each form escapes them.
enum ReportPart {
    Heading(&'static str),
    Text(String),
    /// Name and value.
    Facts(Vec<(&'static str, String)>),
    List(Vec<String>),
    Table(Vec<&'static str>, Vec<Vec<String>>),
    Steps(Vec<CallRow>),
    /// Text with its own line breaks.
    Verbatim(String),
}

/// The state of the run, and whether it is shown as good.
struct RunSummary {
    words: &'static str,
    is_good: bool,
}

/// The whole report.
pub fn render(stored: &Stored, form: ReportForm) -> String {
    let standing = runs_view::row(stored).state;
    let outcome = RunSummary { words: standing.words().0, is_good: standing == runs_view::RunStanding::Done };
    let parts = parts(stored);
    let title = &stored.plan.title;
    match form {
        ReportForm::Html => html::page(title, &outcome, &parts),
        ReportForm::Markdown => markdown::page(title, &outcome, &parts),
    }
}

fn parts(stored: &Stored) -> Vec<ReportPart> {
    let plan = &stored.plan;
    let calls = calls(stored);
    let mut parts = vec![ReportPart::Facts(facts(stored))];
    let mut section = |heading, part| parts.extend([ReportPart::Heading(heading), part]);
    let lost = lost(plan, &calls);
    section("Losses and warnings", or_text(lost, "None that the plan knows of."));
    let remains = remains(stored);
    section("What remains to be done", or_text(remains, "Nothing."));
    let (head, rows) = members(plan, &calls);
    if !rows.is_empty() {
        section("Before and after", ReportPart::Table(head, rows));
    }
    if !calls.is_empty() {
        section("What was done", ReportPart::Steps(calls));
    }
    if !plan.requires.is_empty() {
        let rows = plan.requires.iter().map(|check| {
            let result = if check.accepted { "does not hold, accepted" } else { "holds" };
            vec![check.text.clone(), check.saw.clone(), result.to_owned()]
        });
        let head = vec!["Check before the first change", "Found", "Result"];
        section("What was checked", ReportPart::Table(head, rows.collect()));
    }
    let whole = plan_view::render(plan, &View::new(100, Paint::PLAIN));
    section("The plan", ReportPart::Verbatim(whole));
    parts
}

fn or_text(items: Vec<String>, otherwise: &str) -> ReportPart {
    if items.is_empty() { ReportPart::Text(otherwise.to_owned()) } else { ReportPart::List(items) }
}

fn facts(stored: &Stored) -> Vec<(&'static str, String)> {
    let plan = &stored.plan;
    let mut facts = vec![("Cluster", plan.cluster.name.clone()), ("Run", plan.run.to_string())];
    let asked = format!("{} {}", plan.runbook, plan_view::parameters(plan).join(" "));
    facts.push(("Asked for", plan.in_names(asked.trim())));
    let (first, last) = (stored.events.first(), stored.events.last());
    if let (Some(first), Some(last)) = (first, last) {
        facts.push(("Began", rfc3339(first.at)));
        let took = last.at.duration_since(first.at).unsigned_abs();
        facts.push(("Last record", format!("{}, {} later", rfc3339(last.at), in_seconds(took))));
    }
    let mut who = "";
    for event in &stored.events {
        match &event.kind {
            EventKind::Created { operator, .. } | EventKind::Resumed { operator, .. } => who = &operator.who,
            EventKind::Consented { how, from, .. } => {
                let from = match from {
                    0 => String::new(),
                    from => format!(", from step {} on", from + 1),
                };
                let how = format!("{who} at {} ({how}{from})", event.at.strftime("%H:%M:%S"));
                facts.push(("Agreed to by", how));
            }
            EventKind::Abandoned { operator } => facts.push(("Abandoned by", operator.who.clone())),
            _ => {}
        }
    }
    if !plan.dead.is_empty() {
        facts.push(("Taken for dead", plan.dead.join(", ")));
    }
    facts.push(("etcdops", plan.made_by.clone()));
    facts
}

/// The losses of the steps that were started, and their warnings.
fn lost(plan: &Plan, calls: &[CallRow]) -> Vec<String> {
    let is_started = |number: usize| calls.iter().any(|call| call.number == number);
    let started = plan.steps.iter().zip(1..).filter(|(_, number)| is_started(*number));
    let mut lost: Vec<String> = Vec::new();
    for call in started.flat_map(|(step, _)| &step.calls) {
        for text in call.loses.clone().into_iter().chain(warning(call)) {
            if !lost.contains(&text) {
                lost.push(text);
            }
        }
    }
    lost
}

fn remains(stored: &Stored) -> Vec<String> {
    let (plan, state) = (&stored.plan, &stored.state);
    let mut remains: Vec<String> = left::doubtful(stored)
        .into_iter()
        .map(|call| format!("In doubt: {call}: begun, its end is not known."))
        .collect();
    remains.extend(left::texts(plan, state).into_iter().map(|left| format!("Not given back: {left}.")));
    if runs_view::standing(state).resumable() {
        remains.push(format!("The run can be carried on: etcdops resume {}", plan.run));
    }
    remains.extend(plan.notes.iter().filter(|note| plan_view::short::is_worth_showing(note)).cloned());
    // Notes before the first change are about the plan, not about what remains.
    let changes = plan.steps.iter().skip_while(|step| step.risk == Risk::Look);
    for step in changes.filter(|step| state.is_done(&step.path)) {
        for call in &step.calls {
            remains.extend(note(call));
            if call.action.name == "members.tell" {
                let output = state.call(&step.path, call.host.as_deref()).and_then(CallState::output);
                remains.extend(output.and_then(message).map(str::to_owned));
            }
        }
    }
    for event in &stored.events {
        if let EventKind::Said { text } = &event.kind {
            remains.push(text.clone());
        }
    }
    remains
}

/// Each member before the run, and after the last step that was done.
fn members(plan: &Plan, calls: &[CallRow]) -> (Vec<&'static str>, Vec<Vec<String>>) {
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
    let state = |model: &Model, name: &str| {
        let member = model.members.iter().find(|member| member_name(member) == name);
        member.map_or_else(
            || "not a member".to_owned(),
            |member| {
                let role = if member.learner { "learner" } else { "voter" };
                format!("{role}, {}", if member.up { "up" } else { "down" })
            },
        )
    };
    let mut rows: Vec<Vec<String>> =
        names.iter().map(|name| vec![(*name).to_owned(), state(before, name), state(after, name)]).collect();
    if !rows.is_empty() {
        let strip = |model: &Model| plan_view::short::strip(model, Paint::PLAIN);
        rows.push(vec!["quorum".to_owned(), strip(before), strip(after)]);
    }
    (vec!["Member", "Before", "After"], rows)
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

    fn stored(name: &str) -> Stored {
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
        Stored { id: plan.run.clone(), state: State::replayed(&plan, &events).unwrap(), plan, events, bytes: 0 }
    }

    #[test]
    fn text_from_outside_stays_text() {
        let name = "<script>alert(1)</script> [a](http://x) | *b* \"'\u{202e}";
        let page = render(&stored(name), ReportForm::Html);
        assert!(!page.contains("<script") && !page.contains('\u{202e}'), "{page}");
        assert!(page.contains("&lt;script&gt;"), "{page}");
        assert!(!page.contains("http://x\"") && page.contains("default-src 'none'"), "{page}");
        let text = render(&stored(name), ReportForm::Markdown);
        let lines = text.lines().filter(|line| !line.starts_with("    "));
        let outside = lines.collect::<Vec<_>>().join("\n");
        assert!(!outside.contains("<script") && !outside.contains("[a]("), "{text}");
    }

    #[test]
    fn the_report_has_what_was_done_lost_and_left() {
        for form in [ReportForm::Html, ReportForm::Markdown] {
            let page = render(&stored("etcd-2"), form);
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
