//! A plan for people. Host names come first and are never cut; everything reads without colour, at any width.

mod brief;
pub mod chain;
mod diff;
mod hooks;
mod impact;
mod outline;
mod scripts;
pub mod short;
pub(super) mod steps;
mod warnings;

pub use steps::Commands;
pub use warnings::QuestionText;

use std::fmt::Write as _;

use self::short::render_quorum;
use super::cluster_flags::ClusterFlags;
use super::paint::{Paint, Tone};
use super::table::{Cell, Column, Table};
use super::text::{self, escape_controls};
use crate::cluster::model::{Model, ModelMember};
use crate::engine::plan::types::{CheckedCondition, Plan, PlannedStep};
use crate::step::Risk;

/// The style of a plan.
#[derive(Clone, Copy)]
pub struct View<'a> {
    /// The column at which prose is wrapped.
    pub columns: usize,
    pub paint: Paint,
    /// The commands to type for a call; with them the plan is drawn as shell commands.
    pub commands: Option<&'a Commands<'a>>,
    /// Paths of steps that are already done, of a resumed run.
    pub done: &'a [String],
    /// The cluster as it is now, if the plan was made earlier.
    pub now: Option<&'a Model>,
    /// They are added to the commands in warnings and advice, but not to those in steps.
    pub flags: Option<&'a ClusterFlags>,
}

impl View<'_> {
    pub fn new(columns: usize, paint: Paint) -> Self {
        Self { columns, paint, commands: None, done: &[], now: None, flags: None }
    }

    fn with_flags(&self, text: &str) -> String {
        self.flags.map_or_else(|| text.to_owned(), |flags| flags.add_to_text(text))
    }
}

/// The whole plan, without a line feed at its end.
pub fn render(plan: &Plan, view: &View<'_>) -> String {
    let pending = plan.pending_steps(|path| view.done.contains(path));
    let parts = [
        render_header(plan, view),
        render_members(plan, view),
        render_checks(plan, view),
        scripts::render_planning(plan, view),
        diff::render(plan, view),
        steps::render(plan, view),
        render_routine_notes(plan, view),
        render_next_steps(plan, view),
        render_step_counts(plan, view),
        // These come last, because the question follows them.
        impact::render(plan, &pending, view, &|index| index + 1),
        warnings::render_lines(plan, &pending, view, QuestionText::Full).join("\n"),
    ];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n\n")
}

fn render_header(plan: &Plan, view: &View<'_>) -> String {
    let mut about = format!("cluster {} · runbook {} · run {}", plan.cluster.name, plan.runbook, plan.run);
    let parameters = format_parameters(plan);
    if !parameters.is_empty() {
        let _ = write!(about, "\nwith {}", parameters.join(" · "));
    }
    let about = text::wrap("  ", &escape_controls(&about), view.columns);
    format!("{}\n{about}", render_heading(&plan.title, view))
}

/// A title in bold, wrapped.
fn render_heading(title: &str, view: &View<'_>) -> String {
    let title = text::wrap("", &escape_controls(title), view.columns);
    let bold: Vec<String> = title.lines().map(|line| view.paint.bold(line)).collect();
    bold.join("\n")
}

/// The parameters that have a value, as `name=value`.
pub(super) fn format_parameters(plan: &Plan) -> Vec<String> {
    plan.parameters.iter().flat_map(|(name, value)| format_parameter(name, value)).collect()
}

/// An object yields `name.field=value` for each field. Most of its lists are empty, and are left out.
fn format_parameter(name: &str, value: &serde_json::Value) -> Vec<String> {
    match value {
        serde_json::Value::Null => Vec::new(),
        serde_json::Value::Object(fields) => {
            let filled = fields.iter().filter(|(_, value)| !format_parameter_value(value).is_empty());
            filled.flat_map(|(field, value)| format_parameter(&format!("{name}.{field}"), value)).collect()
        }
        _ => vec![format!("{name}={}", format_parameter_value(value))],
    }
}

fn format_parameter_value(value: &serde_json::Value) -> String {
    match value {
        // A certificate, for example.
        serde_json::Value::String(text) => {
            text.split_once('\n').map_or_else(|| text.clone(), |(first, _)| format!("{first}…"))
        }
        serde_json::Value::Array(items) => items.iter().map(format_parameter_value).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

fn render_section(view: &View<'_>, name: &str, body: &str) -> String {
    format!("{}\n{body}", view.paint.bold(name))
}

fn render_members(plan: &Plan, view: &View<'_>) -> String {
    let model = &plan.baseline.model;
    if model.members.is_empty() {
        return render_section(view, "Members", "  unknown, because no member responds");
    }

    let mut table = Table::new([
        Column::Name("MEMBER"),
        Column::Name("NAME"),
        Column::Name("HOST"),
        Column::Name("ROLE"),
        Column::Name("STATE"),
        Column::Name("VERSION"),
        Column::Prose("ALARMS"),
    ]);
    for member in &model.members {
        table.row(build_member_row(plan, member));
    }

    let id = plan.baseline.cluster_id.map_or_else(String::new, |id| format!("cluster {id}: "));
    let quorum = render_quorum(model, view.paint);
    let rows = table.render(view.paint, Some(view.columns.saturating_sub(2)));
    let head = text::wrap("  ", &format!("{id}{quorum}"), view.columns);
    render_section(view, "Members", &format!("{head}\n{}", indent_lines(&rows, 2)))
}

fn build_member_row(plan: &Plan, member: &ModelMember) -> Vec<Cell> {
    let id = member.id.map_or_else(String::new, |id| id.to_string());
    let alarms = plan.baseline.alarms.get(&id).map_or_else(String::new, |alarms| alarms.join(", "));
    let name = if member.name.is_empty() { "(not started)" } else { &member.name };
    // Empty if it repeats the name: a column without any content is not shown.
    let host = member.host.clone().filter(|host| *host != member.name).unwrap_or_default();
    let state = if member.up { Cell::toned("up", Tone::Good) } else { Cell::toned("down", Tone::Bad) };
    vec![
        id.into(),
        name.into(),
        host.into(),
        if member.learner { "learner" } else { "voter" }.into(),
        state,
        member.version.map_or_else(String::new, |version| version.to_string()).into(),
        Cell::toned(alarms, Tone::Bad),
    ]
}

fn render_checks(plan: &Plan, view: &View<'_>) -> String {
    if plan.requires.is_empty() {
        return String::new();
    }
    let lines: Vec<String> = plan.requires.iter().map(|check| render_check(check, view)).collect();
    render_section(view, "Checks", &lines.join("\n"))
}

fn render_check(check: &CheckedCondition, view: &View<'_>) -> String {
    let mut body = escape_controls(&check.text);
    if !check.saw.is_empty() {
        let _ = write!(body, " (found: {})", escape_controls(&check.saw));
    }
    let mark = if check.accepted {
        body.push_str("; failed, overridden with --accept");
        view.paint.yellow("!")
    } else {
        view.paint.green("✓")
    };
    text::wrap(&format!("  {mark} "), &body, view.columns)
}

/// The members that the step stops are down.
fn predict_model_during(step: &PlannedStep, before: &Model) -> Model {
    let mut during = before.clone();
    // If the hosts take turns, their members are not down together.
    let together = step.at_once.map_or(usize::MAX, |limit| limit as usize);
    for call in step.calls.iter().filter(|call| call.takes_member_down).take(together) {
        if let Some(member) = call.host.as_deref().and_then(|host| during.on_host_mut(host)) {
            member.up = false;
        }
    }
    during
}

/// The other notes are shown as warnings.
fn render_routine_notes(plan: &Plan, view: &View<'_>) -> String {
    let routine = plan.notes.iter().filter(|note| !short::is_worth_showing(note));
    render_list_section(view, "Notes", routine.cloned())
}

fn render_next_steps(plan: &Plan, view: &View<'_>) -> String {
    let items = plan.summary.next_steps.iter().map(|next| match &next.command {
        Some(command) => format!("{}: {command}", next.text.trim_end_matches(['.', ':'])),
        None => next.text.clone(),
    });
    render_list_section(view, "Afterwards", items)
}

/// A section with a bulleted list, or nothing if the list is empty.
fn render_list_section(view: &View<'_>, name: &str, items: impl Iterator<Item = String>) -> String {
    let lines: Vec<String> =
        items.map(|item| text::wrap("  - ", &escape_controls(&view.with_flags(&item)), view.columns)).collect();
    if lines.is_empty() { String::new() } else { render_section(view, name, &lines.join("\n")) }
}

/// The number of pending steps of each risk, and their hosts.
fn render_step_counts(plan: &Plan, view: &View<'_>) -> String {
    let pending = || plan.steps.iter().filter(|step| !view.done.contains(&step.path));
    let count_with_risk = |risk: Risk| pending().filter(|step| step.risk == risk).count();
    let changes = count_with_risk(Risk::Change);
    let destroys = count_with_risk(Risk::Destroy);
    if changes + destroys == 0 {
        return format!("{}: nothing is changed.", text::count(pending().count(), "step"));
    }

    let mut hosts: Vec<&str> = Vec::new();
    for call in pending().filter(|step| step.risk != Risk::ReadOnly).flat_map(|step| &step.calls) {
        if let Some(host) = call.host.as_deref().filter(|host| !hosts.contains(host)) {
            hosts.push(host);
        }
    }

    let mut what = format!("{}: {changes} change", text::count(pending().count(), "step"));
    if destroys > 0 {
        let _ = write!(what, ", {destroys} destroy");
    }
    let place = if hosts.is_empty() { "through the etcd API".to_owned() } else { format!("on {}", hosts.join(", ")) };
    text::wrap("", &format!("{what}; {place}."), view.columns)
}

fn indent_lines(text: &str, by: usize) -> String {
    let lines: Vec<String> = text.lines().map(|line| format!("{}{line}", " ".repeat(by))).collect();
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::format_parameter;

    #[test]
    fn an_object_shows_its_filled_fields_without_json() {
        let sequence =
            json!({"source": null, "join": ["a", "b"], "remove": [], "advice": {"command": "etcdops health"}});
        assert_eq!(
            format_parameter("sequence", &sequence),
            ["sequence.join=a,b", "sequence.advice.command=etcdops health"]
        );
    }
}
