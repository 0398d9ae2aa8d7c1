//! The numbered list of the short plan: the phases, or a digest of the changes if the runbook has no phases.

use super::View;
use super::brief::{continues_previous_change, describe_briefly, find_affected_host, is_minor};
use crate::engine::plan::impact::PendingStep;
use crate::engine::plan::types::Plan;
use crate::engine::runbook::types::MAX_PHASES;
use crate::step::Risk;
use crate::ui::step_description::describe_step;
use crate::ui::text::{self, escape_line};

pub(super) struct Outline {
    items: Vec<Item>,
}

struct Item {
    text: String,
    /// The index of its first step.
    start: usize,
    is_done: bool,
}

impl Outline {
    pub(super) fn new(plan: &Plan, pending: &[PendingStep<'_>]) -> Self {
        if plan.summary.phases.is_empty() {
            return Self { items: summarize_steps(plan, pending) };
        }
        let items = plan.summary.phases.iter().map(|phase| {
            let is_done = !phase.steps.is_empty() && !pending.iter().any(|(index, _)| phase.steps.contains(index));
            let text = if is_done { &phase.done } else { &phase.title };
            Item { text: text.clone(), start: phase.steps.start, is_done }
        });
        Self { items: items.collect() }
    }

    /// The number of the item that contains the step with this index.
    pub(super) fn number_of(&self, index: usize) -> usize {
        self.items.iter().filter(|item| item.start <= index).count().max(1)
    }

    pub(super) fn render(&self, view: &View<'_>) -> String {
        let lines = self.items.iter().zip(1_usize..).map(|(item, number)| {
            let head = if item.is_done { format!("  {}  ", view.paint.green("✓")) } else { format!("  {number}. ") };
            text::wrap(&head, &escape_line(&item.text), view.columns)
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// At most seven items for the steps that change something, or for all steps if none does.
fn summarize_steps(plan: &Plan, pending: &[PendingStep<'_>]) -> Vec<Item> {
    let mut groups = group_changes(plan, pending);
    if groups.is_empty() {
        let checks = pending.iter().map(|(start, step)| StepGroup {
            start: *start,
            batches: vec![Vec::new()],
            descriptions: vec![describe_step(plan, step)],
        });
        groups = checks.collect();
    }

    let rest = groups.split_off(if groups.len() > MAX_PHASES { MAX_PHASES - 1 } else { groups.len() });
    let item = |text: String, start: usize| Item { text, start, is_done: false };
    let mut items: Vec<Item> = groups.iter().map(|group| item(group.describe(), group.start)).collect();
    if let Some(first) = rest.first() {
        let mut hosts: Vec<&str> = rest.iter().flat_map(|group| group.batches.iter().flatten()).copied().collect();
        hosts.sort_unstable();
        hosts.dedup();
        let place = if hosts.is_empty() { String::new() } else { format!(" on {}", hosts.join(", ")) };
        let steps: usize = rest.iter().map(|group| group.descriptions.len() * group.batches.len()).sum();
        items.push(item(format!("Run {steps} more steps{place}"), first.start));
    }
    items
}

/// Steps that follow each other on the same hosts.
struct StepGroup<'p> {
    start: usize,
    /// The hosts of a batch run at the same time. There are several batches if they do the same one after another.
    batches: Vec<Vec<&'p str>>,
    descriptions: Vec<String>,
}

impl StepGroup<'_> {
    fn describe(&self) -> String {
        let actions = self.descriptions.join(", ");
        let batches: Vec<String> = self.batches.iter().map(|hosts| hosts.join(", ")).collect();
        if batches.iter().all(String::is_empty) {
            let mut letters = actions.chars();
            return letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect();
        }
        format!("{}: {actions}", batches.join(", then "))
    }
}

fn group_changes<'p>(plan: &'p Plan, pending: &[PendingStep<'p>]) -> Vec<StepGroup<'p>> {
    let changes = pending.iter().filter(|(_, step)| step.risk > Risk::ReadOnly);
    let changes = changes.filter_map(|(index, step)| Some((*index, *step, step.calls.first()?)));
    let (major, minor): (Vec<_>, Vec<_>) = changes.partition(|(_, _, call)| !is_minor(call));

    let mut groups: Vec<StepGroup<'p>> = Vec::new();
    for (start, step, call) in if major.is_empty() { minor } else { major } {
        let hosts: Vec<&str> = step.calls.iter().filter_map(|call| find_affected_host(plan, call)).collect();
        let description = describe_briefly(step, call);
        match groups.last_mut() {
            Some(group)
                if group.batches[0] == hosts || continues_previous_change(call) && !group.batches[0].is_empty() =>
            {
                if !group.descriptions.contains(&description) {
                    group.descriptions.push(description);
                }
            }
            _ => groups.push(StepGroup { start, batches: vec![hosts], descriptions: vec![description] }),
        }
    }

    let mut merged: Vec<StepGroup<'p>> = Vec::new();
    for group in groups {
        match merged.last_mut() {
            Some(before) if before.descriptions == group.descriptions => before.batches.extend(group.batches),
            _ => merged.push(group),
        }
    }
    merged
}
