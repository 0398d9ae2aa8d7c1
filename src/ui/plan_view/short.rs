//! The plan on one screen: its phases, what it costs, and everything else that could change the operator's mind.

use super::outline::Outline;
use super::{View, heading, impact, scripts, warnings};
use crate::cluster::model::Model;
use crate::engine::plan::types::{NO_HOST_SUFFIX, Plan};
use crate::step::actions::{clients_stop, config_freeze};
use crate::ui::paint::{Paint, Tone};
use crate::ui::text;

/// Voters are drawn one by one up to this number.
const MAX_DOTS: usize = 9;

/// The short plan, without a line feed at its end. `asked`: the questions of `confirm` steps follow, with their whole text.
pub fn render(plan: &Plan, view: &View<'_>, asked: bool) -> String {
    let open = plan.pending_steps(|path| view.done.contains(path));
    let outline = Outline::of(plan, &open);
    let mut remarks = warnings::lines(plan, &open, view, asked);
    remarks.extend(checks(plan, view));
    let parts = [
        heading(&title(plan), view),
        diff(plan, view),
        outline.render(view),
        scripts::render(plan, &open, &outline, view),
        impact::render(plan, &open, view, &|index| outline.number_of(index)),
        remarks.join("\n"),
    ];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n\n")
}

/// Only the warnings, for a run whose phases an earlier plan has listed.
pub fn render_warnings(plan: &Plan, view: &View<'_>) -> String {
    warnings::lines(plan, &plan.pending_steps(|_| false), view, false).join("\n")
}

/// The title, with the name of the cluster unless that is one of its words.
fn title(plan: &Plan) -> String {
    let name = &plan.cluster.name;
    // In a title, "etcd" usually means the software.
    let is_named = name != "etcd" && plan.title.split_whitespace().any(|word| word == name);
    if is_named { plan.title.clone() } else { format!("{} (cluster {name})", plan.title) }
}

/// The lines of `plan.diff`.
pub(super) fn diff(plan: &Plan, view: &View<'_>) -> String {
    let line = |line: &String| {
        let line = text::escape_line(line);
        match (line.strip_prefix('-'), line.strip_prefix('+')) {
            (Some(old), _) => text::wrap(&format!("  {} ", view.paint.red("-")), old.trim_start(), view.columns),
            (_, Some(new)) => text::wrap(&format!("  {} ", view.paint.green("+")), new.trim_start(), view.columns),
            _ => text::wrap("  ", &line, view.columns),
        }
    };
    plan.summary.diff.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// The checks were made before the first step, so they say nothing about a resumed run.
fn checks(plan: &Plan, view: &View<'_>) -> Option<String> {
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
pub(super) fn voters(model: &Model) -> String {
    let voters = model.voter_count();
    let up = model.with_waiting_up().healthy_voters();
    let dots =
        if voters <= MAX_DOTS { format!("{}{} ", "●".repeat(up), "○".repeat(voters - up)) } else { String::new() };
    format!("{dots}{up} of {voters}")
}

/// The color of a quorum, by the number of failures that it tolerates.
pub(super) fn tone(model: &Model) -> Tone {
    match model.fault_tolerance() {
        Some(0) => Tone::Warning,
        Some(_) => Tone::Plain,
        None if model.is_quorum_unreachable() => Tone::Warning,
        None => Tone::Bad,
    }
}

/// `●●○ 2 of 3, can lose 0`.
pub(in crate::ui) fn strip(model: &Model, paint: Paint) -> String {
    let spare = match model.fault_tolerance() {
        Some(count) => format!("can lose {count}"),
        None if model.is_quorum_unreachable() => "reachable from here, has quorum".to_owned(),
        None => "no quorum".to_owned(),
    };
    let comma = if model.is_quorum_unreachable() { "" } else { "," };
    paint.tone(tone(model), format!("{}{comma} {spare}", voters(model)).trim_start())
}
