//! Handles errors under `hooks:` in the inventory. Like an invalid hook, they refuse only maintenance.

use crate::engine::plan::hooks::involves_outage;
use crate::engine::plan::types::Plan;
use crate::session::settings::Settings;
use crate::session::{Context, Failure};

/// Fails if the plan needs hooks that the inventory does not name correctly. A recovery gets warnings instead.
pub(in crate::session) fn check_hook_keys(
    context: &Context,
    settings: &Settings,
    plan: &mut Plan,
    is_urgent: bool,
) -> Result<(), Failure> {
    let Some(first) = settings.hook_problems.first() else { return Ok(()) };
    if context.global.no_hooks || !plan.locks_hosts() {
        return Ok(());
    }

    if is_urgent || plan.is_recovery() || involves_outage(&plan.baseline.model, &plan.steps) {
        plan.summary.warnings.push(format!("An invalid hook is skipped: {first}"));
        return Ok(());
    }
    Err(Failure::usage("the hooks of the inventory are invalid")
        .cause(first.to_string())
        .hint("correct the inventory, or skip all hooks with: --no-hooks"))
}
