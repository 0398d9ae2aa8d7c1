//! The `!` lines of a plan: everything besides downtime, data loss and quorum that could change the operator's mind.

use super::View;
use super::chain::has_sequel;
use super::short::is_worth_showing;
use crate::base::humanize::and_list;
use crate::engine::plan::impact::{DataLoss, PendingStep};
use crate::engine::plan::types::{DECLARED_DEAD_SUFFIX, Plan};
use crate::step::Risk;
use crate::ui::step_description::{describe_step, find_note, find_question};
use crate::ui::text::{self, escape_line};

/// Replaces the host's name where sentences are compared. No text contains this character.
const HOST: &str = "\u{1}";

/// How much of the question of a `confirm` step becomes a warning.
#[derive(Clone, Copy)]
pub enum QuestionText {
    Full,
    /// The question itself follows the plan, with its whole text.
    FirstSentence,
}

pub(super) fn collect(plan: &Plan, pending: &[PendingStep<'_>], questions: QuestionText) -> Vec<String> {
    let calls = || pending.iter().flat_map(|(_, step)| &step.calls);
    let mut all: Vec<String> = describe_dead_hosts(plan).into_iter().collect();
    for check in plan.requires.iter().filter(|check| check.accepted) {
        all.push(format!("You override a failed check (--accept {}): {}", check.condition.name, check.saw));
    }

    all.extend(plan.summary.warnings.iter().cloned());
    for question in calls().filter_map(find_question) {
        all.push(match questions {
            QuestionText::Full => question,
            QuestionText::FirstSentence => first_sentence(&question).to_owned(),
        });
    }
    if !plan.has_complete_summary() {
        all.extend(describe_destructive_steps(plan, pending));
    }

    // Without phases, the numbered list names the backups that are deleted.
    if !plan.summary.phases.is_empty() {
        let deletions = calls().filter(|call| call.effects().deletes_backups());
        all.extend(deletions.map(|call| format!("This run will {}", call.describe)));
    }

    let instructions = calls().filter_map(|call| call.effects().instruction());
    all.extend(instructions.map(|text| format!("The run waits for a manual step: {text}")));
    if !has_sequel(plan) {
        all.extend(describe_weakened_quorum(plan));
    }

    all.extend(list_early_notes(pending));
    let notes = plan.notes.iter().filter(|note| is_worth_showing(note) && !note.ends_with(DECLARED_DEAD_SUFFIX));
    all.extend(notes.cloned());
    all
}

/// The warnings, wrapped and without duplicates.
pub(super) fn render_lines(
    plan: &Plan,
    pending: &[PendingStep<'_>],
    view: &View<'_>,
    questions: QuestionText,
) -> Vec<String> {
    let head = format!("  {} ", view.paint.yellow("!"));
    let mut lines: Vec<String> = Vec::new();
    for text in collect(plan, pending, questions) {
        let line = text::wrap(&head, &escape_line(&view.with_flags(&text).replace('\n', " ")), view.columns);
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    lines
}

fn describe_dead_hosts(plan: &Plan) -> Option<String> {
    let mut hosts = plan.dead.clone();
    hosts.sort();
    (!hosts.is_empty()).then(|| format!("You declare {} dead. Dead hosts are not fenced.", and_list(&hosts)))
}

/// What the destructive steps lose. Hosts that lose the same share a sentence.
fn describe_destructive_steps(plan: &Plan, pending: &[PendingStep<'_>]) -> Vec<String> {
    let loss_in_impact_row = plan.data_loss(pending);
    let mut losses: Vec<(String, Vec<&str>)> = Vec::new();
    for (_, step) in pending {
        if step.risk == Risk::Destroy && step.calls.iter().all(|call| call.loses.is_none()) {
            // A stop loses nothing if etcd is started again.
            if !step.calls.iter().all(|call| call.effects().stops_etcd()) {
                losses.push((format!("Destructive step: {}", escape_line(&describe_step(plan, step))), Vec::new()));
            }
            continue;
        }

        for call in &step.calls {
            let Some(loss) = call.loses.as_ref().filter(|loss| loss_in_impact_row != DataLoss::Lost((*loss).clone()))
            else {
                continue;
            };
            let loss = escape_line(loss);
            let host = call.host.as_deref().unwrap_or_default();
            let pattern = if host.is_empty() { loss } else { loss.replace(host, HOST) };
            match losses.iter_mut().find(|(known, _)| *known == pattern) {
                Some((_, hosts)) if !hosts.contains(&host) => hosts.push(host),
                Some(_) => {}
                None => losses.push((pattern, vec![host])),
            }
        }
    }

    losses.iter().map(|(pattern, hosts)| pattern.replace(HOST, &hosts.join(", "))).collect()
}

/// Warns if the plan changes the number of voters to an even one, or leaves several of which none may fail.
fn describe_weakened_quorum(plan: &Plan) -> Option<String> {
    let end = plan.steps.iter().rev().find_map(|step| step.model_after.as_ref())?.forecast();
    let begin = &plan.baseline.model;
    let voters = end.voter_count();
    let changed = voters != begin.voter_count();
    let is_caused_by_plan = changed || begin.fault_tolerance().is_some_and(|count| count > 0);
    if voters > 1 && end.fault_tolerance() == Some(0) && is_caused_by_plan {
        return Some("Afterwards, the cluster loses quorum if any voter fails.".to_owned());
    }
    (changed && voters > 0 && voters.is_multiple_of(2))
        .then(|| format!("{voters} voters tolerate no more failures than {} do. Prefer an odd number.", voters - 1))
}

/// The `note` steps before the first change, which may be a reason against it. Later notes are shown during the run.
fn list_early_notes(pending: &[PendingStep<'_>]) -> Vec<String> {
    let first_change = pending.iter().position(|(_, step)| step.risk > Risk::ReadOnly).unwrap_or(0);
    pending[..first_change].iter().flat_map(|(_, step)| &step.calls).filter_map(find_note).collect()
}

fn first_sentence(text: &str) -> &str {
    text.find(". ").map_or(text, |end| &text[..=end])
}
