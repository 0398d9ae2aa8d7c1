//! The hooks of a plan: one row in the short plan, and their steps in the full one.

use super::View;
use crate::engine::plan::hooks::PlannedHook;
use crate::engine::plan::types::Plan;
use crate::ui::paint::Tone;
use crate::ui::step_description::describe_step;
use crate::ui::text::{self, escape_controls, escape_line};

/// The indentation of a hook's steps, which is that of the details of any step.
const INDENT: &str = "              ";

/// The names of the hooks, in the order of their first use.
pub(super) fn describe(plan: &Plan) -> Option<String> {
    let mut names: Vec<&str> = Vec::new();
    for hook in plan.hooks.iter().filter(|hook| !hook.only_reverts) {
        if !names.contains(&hook.runbook.as_str()) {
            names.push(&hook.runbook);
        }
    }
    if names.is_empty() {
        return None;
    }

    let is_optional = plan.hooks.iter().all(|hook| hook.is_optional);
    let remark = if is_optional { " (a failure is only a warning)" } else { "" };
    Some(escape_line(&format!("{}{remark}", names.join(", "))))
}

/// The hooks that run before the step with this index, or after the last step.
pub(super) fn render_at(plan: &Plan, position: usize, view: &View<'_>) -> Vec<String> {
    let is_shown = |hook: &&PlannedHook| hook.position() == position && (hook.is_untrusted || !hook.only_reverts);
    plan.hooks.iter().filter(is_shown).flat_map(|hook| render_hook(plan, hook, view)).collect()
}

fn render_hook(plan: &Plan, hook: &PlannedHook, view: &View<'_>) -> Vec<String> {
    let head = format!("     {}  ", text::pad(&view.paint.tone(Tone::Strong, "hook"), 7));
    let place = hook.host.as_ref().map_or_default(|host| format!(" for {host}"));
    let title = format!("{}{place} ({})", hook.runbook, hook.point.name());
    let mut lines = vec![text::wrap(&head, &escape_line(&title), view.columns)];

    for call in hook.list_untrusted_calls() {
        lines.push(text::wrap(&format!("{INDENT}{} ", view.paint.dim("·")), &escape_controls(&call), view.columns));
    }

    for step in hook.steps.iter().filter(|_| !hook.is_untrusted) {
        let what = plan.replace_member_ids(&describe_step(plan, step));
        lines.push(text::wrap(&format!("{INDENT}{} ", view.paint.dim("·")), &escape_controls(&what), view.columns));

        // A title must not hide a script.
        if step.title.is_some() && view.commands.is_none() {
            for call in step.calls.iter().filter(|call| call.effects().opaque.is_some()) {
                lines.push(text::wrap(&format!("{INDENT}  "), &escape_controls(&call.describe), view.columns));
            }
        }

        // Commands are copied, so they are not wrapped.
        let commands = view.commands.into_iter().flat_map(|list| step.calls.iter().flat_map(|call| list(step, call)));
        for command in commands {
            lines
                .extend(command.lines().map(|line| format!("{INDENT}{}", escape_controls(line)).trim_end().to_owned()));
        }
    }
    lines
}
