//! The plan on one screen: its phases, what it costs, and everything else that could change the operator's mind.

use super::outline::Outline;
use super::warnings::{self, QuestionText};
use super::{View, diff, impact, render_heading, scripts};
use crate::cluster::model::Model;
use crate::engine::plan::types::{NO_HOST_SUFFIX, Plan};
use crate::step::actions::{clients_stop, config_freeze};
use crate::ui::paint::{Paint, Tone};
use crate::ui::text;

/// Voters are drawn one by one up to this number.
const MAX_DOTS: usize = 9;

/// The short plan, without a line feed at its end.
pub fn render(plan: &Plan, view: &View<'_>, questions: QuestionText) -> String {
    let pending = plan.pending_steps(|path| view.done.contains(path));
    let outline = Outline::new(plan, &pending);

    let mut remarks = warnings::render_lines(plan, &pending, view, questions);
    remarks.extend(render_passed_checks(plan, view));

    let parts = [
        render_heading(&format_title(plan), view),
        diff::render_short(plan, view),
        outline.render(view),
        scripts::render(plan, &pending, &outline, view),
        impact::render(plan, &pending, view, &|index| outline.number_of(index)),
        remarks.join("\n"),
    ];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n\n")
}

/// Only the warnings, for a run whose phases an earlier plan has listed.
pub fn render_warnings(plan: &Plan, view: &View<'_>) -> String {
    warnings::render_lines(plan, &plan.pending_steps(|_| false), view, QuestionText::Full).join("\n")
}

/// The title, with the name of the cluster unless that is one of its words.
fn format_title(plan: &Plan) -> String {
    let name = &plan.cluster.name;
    // In a title, "etcd" usually means the software.
    let is_named = name != "etcd" && plan.title.split_whitespace().any(|word| word == name);
    if is_named { plan.title.clone() } else { format!("{} (cluster {name})", plan.title) }
}

/// The checks were made before the first step, so they say nothing about a resumed run.
fn render_passed_checks(plan: &Plan, view: &View<'_>) -> Option<String> {
    let passed = plan.requires.iter().filter(|check| !check.accepted).count();
    (passed > 0 && view.done.is_empty())
        .then(|| format!("  {} {} passed", view.paint.green("✓"), text::count(passed, "check")))
}

/// Whether a note of the plan is worth a line outside the full plan. Saved plans hold their notes as text, so the
/// routine ones are recognized by the constants that they are made from.
pub fn is_worth_showing(note: &str) -> bool {
    !note.ends_with(NO_HOST_SUFFIX) && ![config_freeze::NOT_CONFIGURED, clients_stop::NOT_CONFIGURED].contains(&note)
}

/// `●●○ 2 of 3`.
pub(super) fn format_voters(model: &Model) -> String {
    let voters = model.voter_count();
    let up = model.with_waiting_up().healthy_voters();
    let dots =
        if voters <= MAX_DOTS { format!("{}{} ", "●".repeat(up), "○".repeat(voters - up)) } else { String::new() };
    format!("{dots}{up} of {voters}")
}

/// The color of a quorum, by the number of failures that it tolerates.
pub(super) fn choose_quorum_tone(model: &Model) -> Tone {
    match model.fault_tolerance() {
        Some(0) => Tone::Warning,
        Some(_) => Tone::Plain,
        None if model.is_quorum_unreachable() => Tone::Warning,
        None => Tone::Bad,
    }
}

/// `●●○ 2 of 3, can lose 0`.
pub(in crate::ui) fn render_quorum(model: &Model, paint: Paint) -> String {
    let tolerance = match model.fault_tolerance() {
        Some(count) => format!("can lose {count}"),
        None if model.is_quorum_unreachable() => "reachable from here, has quorum".to_owned(),
        None => "no quorum".to_owned(),
    };
    let comma = if model.is_quorum_unreachable() { "" } else { "," };
    paint.tone(choose_quorum_tone(model), format!("{}{comma} {tolerance}", format_voters(model)).trim_start())
}
