//! The numbered list of the short plan: the phases, or a digest of the changes if the runbook has no phases.

use super::View;
use super::brief::{brief, continues, is_minor, place};
use crate::engine::plan::impact::PendingStep;
use crate::engine::plan::types::Plan;
use crate::engine::runbook::types::MAX_PHASES;
use crate::step::Risk;
use crate::ui::step_description::in_one_line;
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
    pub(super) fn of(plan: &Plan, open: &[PendingStep<'_>]) -> Self {
        if plan.summary.phases.is_empty() {
            return Self { items: digest(plan, open) };
        }
        let items = plan.summary.phases.iter().map(|phase| {
            let is_done = !phase.steps.is_empty() && !open.iter().any(|(index, _)| phase.steps.contains(index));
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
fn digest(plan: &Plan, open: &[PendingStep<'_>]) -> Vec<Item> {
    let mut groups = groups(plan, open);
    if groups.is_empty() {
        let checks = open.iter().map(|(start, step)| StepGroup {
            start: *start,
            places: vec![Vec::new()],
            descriptions: vec![in_one_line(plan, step)],
        });
        groups = checks.collect();
    }
    let rest = groups.split_off(if groups.len() > MAX_PHASES { MAX_PHASES - 1 } else { groups.len() });
    let item = |text: String, start: usize| Item { text, start, is_done: false };
    let mut items: Vec<Item> = groups.iter().map(|group| item(group.text(), group.start)).collect();
    if let Some(first) = rest.first() {
        let mut hosts: Vec<&str> = rest.iter().flat_map(|group| group.places.iter().flatten()).copied().collect();
        hosts.sort_unstable();
        hosts.dedup();
        let place = if hosts.is_empty() { String::new() } else { format!(" on {}", hosts.join(", ")) };
        let steps: usize = rest.iter().map(|group| group.descriptions.len() * group.places.len()).sum();
        items.push(item(format!("Run {steps} more steps{place}"), first.start));
    }
    items
}

/// Steps that follow each other on the same hosts.
struct StepGroup<'p> {
    start: usize,
    /// Hosts at the same time; several if the same is done on one after another.
    places: Vec<Vec<&'p str>>,
    descriptions: Vec<String>,
}

impl StepGroup<'_> {
    fn text(&self) -> String {
        let words = self.descriptions.join(", ");
        let places: Vec<String> = self.places.iter().map(|hosts| hosts.join(", ")).collect();
        if places.iter().all(String::is_empty) {
            let mut letters = words.chars();
            return letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect();
        }
        format!("{}: {words}", places.join(", then "))
    }
}

fn groups<'p>(plan: &'p Plan, open: &[PendingStep<'p>]) -> Vec<StepGroup<'p>> {
    let changes = open.iter().filter(|(_, step)| step.risk > Risk::ReadOnly);
    let changes = changes.filter_map(|(index, step)| Some((*index, *step, step.calls.first()?)));
    let (major, minor): (Vec<_>, Vec<_>) = changes.partition(|(_, _, call)| !is_minor(call));

    let mut groups: Vec<StepGroup<'p>> = Vec::new();
    for (start, step, call) in if major.is_empty() { minor } else { major } {
        let hosts: Vec<&str> = step.calls.iter().filter_map(|call| place(plan, call)).collect();
        let words = brief(step, call);
        match groups.last_mut() {
            Some(group) if group.places[0] == hosts || continues(call) && !group.places[0].is_empty() => {
                if !group.descriptions.contains(&words) {
                    group.descriptions.push(words);
                }
            }
            _ => groups.push(StepGroup { start, places: vec![hosts], descriptions: vec![words] }),
        }
    }

    let mut merged: Vec<StepGroup<'p>> = Vec::new();
    for group in groups {
        match merged.last_mut() {
            Some(before) if before.descriptions == group.descriptions => before.places.extend(group.places),
            _ => merged.push(group),
        }
    }
    merged
}
