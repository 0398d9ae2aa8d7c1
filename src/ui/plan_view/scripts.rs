//! The scripts of a plan that is not built in. Neither a title nor a declared risk hides one.

use indexmap::IndexMap;

use super::View;
use super::outline::Outline;
use crate::engine::plan::impact::PendingStep;
use crate::engine::plan::types::{Plan, PlannedCall};
use crate::engine::registry::build_condition;
use crate::step::effects::OpaqueEffect;
use crate::step::{Invocation, Risk};
use crate::ui::text::{self, escape_controls, escape_line};

/// The short plan cuts a script after this many lines.
const MAX_LINES: usize = 8;

const CHECK: &str = "a check";

/// A script or a request of one call.
struct CallScript {
    /// Completes `Step 2 runs …`.
    role: &'static str,
    script: String,
}

/// A script of a numbered step. It is shown once, however many hosts run it.
#[derive(PartialEq, Eq, Hash)]
struct Listing {
    number: usize,
    role: &'static str,
    script: String,
}

/// The scripts of the remaining steps, and those that were run for the plan.
pub(super) fn render(plan: &Plan, pending: &[PendingStep<'_>], outline: &Outline, view: &View<'_>) -> String {
    if plan.has_complete_summary() {
        return String::new();
    }

    let mut blocks = Vec::new();
    let planning = render_planning(plan, view);
    if !planning.is_empty() {
        blocks.push(planning);
    }

    for (Listing { number, role, script }, hosts) in list_scripts(pending, outline) {
        let place = if hosts.is_empty() { String::new() } else { format!(" on {}", hosts.join(", ")) };
        blocks.push(render_script(&format!("Step {number} runs {role}{place}:"), &script, MAX_LINES, view));
    }
    for hook in &plan.hooks {
        let calls = hook.list_untrusted_calls();
        if !calls.is_empty() {
            blocks.push(render_script(
                &format!("The {} does this:", hook.label()),
                &calls.join("\n"),
                usize::MAX,
                view,
            ));
        }
    }
    blocks.join("\n")
}

/// The scripts of facts and requirements.
pub(super) fn render_planning(plan: &Plan, view: &View<'_>) -> String {
    let checks = plan.requires.iter().filter_map(|check| find_condition_script(&check.condition));
    let scripts = plan.summary.fact_scripts.iter().cloned().chain(checks);
    let blocks = scripts.map(|script| render_script("Planning ran this script:", &script, usize::MAX, view));
    blocks.collect::<Vec<_>>().join("\n")
}

/// Each script with the hosts that run it, in the order of the plan.
fn list_scripts<'p>(pending: &[PendingStep<'p>], outline: &Outline) -> IndexMap<Listing, Vec<&'p str>> {
    let mut listings: IndexMap<Listing, Vec<&'p str>> = IndexMap::new();
    for (index, step) in pending {
        let number = outline.number_of(*index);
        for call in &step.calls {
            for CallScript { role, script } in list_call_scripts(call, step.risk) {
                let hosts = listings.entry(Listing { number, role, script }).or_default();

                // A check can name a host of its own.
                if role != CHECK
                    && let Some(host) = call.host.as_deref()
                    && !hosts.contains(&host)
                {
                    hosts.push(host);
                }
            }
        }
    }
    listings
}

fn list_call_scripts(call: &PlannedCall, risk: Risk) -> Vec<CallScript> {
    let mut scripts = Vec::new();
    match &call.effects().opaque {
        Some(OpaqueEffect::Script { text, .. }) if risk == Risk::ReadOnly => {
            scripts.push(CallScript { role: "a read-only script", script: text.clone() });
        }
        Some(OpaqueEffect::Script { text, .. }) => scripts.push(CallScript { role: "a script", script: text.clone() }),
        Some(OpaqueEffect::LocalCommand { text }) => {
            scripts.push(CallScript { role: "a script on this machine", script: text.clone() });
        }
        Some(OpaqueEffect::HttpRequest) => {
            scripts.push(CallScript { role: "an HTTP request", script: call.describe.clone() });
        }
        _ => {}
    }

    scripts.extend(
        call.list_conditions().filter_map(find_condition_script).map(|script| CallScript { role: CHECK, script }),
    );
    scripts
}

fn find_condition_script(condition: &Invocation) -> Option<String> {
    build_condition(condition).ok()?.script()
}

/// A script is not wrapped, because a line break would change its meaning.
fn render_script(heading: &str, script: &str, max_lines: usize, view: &View<'_>) -> String {
    let mut lines = vec![text::wrap("  ", &escape_line(heading), view.columns)];
    lines.extend(script.lines().take(max_lines).map(|line| format!("    {}", escape_controls(line))));

    let omitted = script.lines().count().saturating_sub(max_lines);
    if omitted > 0 {
        lines.push(format!("    … {} in the full plan", text::count(omitted, "more line")));
    }
    lines.join("\n")
}
