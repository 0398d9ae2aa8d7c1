//! The report of `health` on one screen: the first problem with its next step, and the other findings without advice.

use super::{changes, first_sentence, render_finding, render_severity};
use crate::base::hint::{Hint, NextStep};
use crate::base::sort::StableSort;
use crate::findings::problem::{Code, Problem, Severity};
use crate::procedures::health::notes::Note;
use crate::procedures::health::verdict::Health;
use crate::ui::error_view::Details;
use crate::ui::{SCREEN_LINES, Ui, text};

/// A problem or a note that is not the first.
struct Finding<'a> {
    label: String,
    text: &'a str,
    /// The number of further problems with the same code.
    similar: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Warnings {
    Separate,
    /// The warnings of one code become one finding with only its first sentence.
    Merged,
}

/// The footers say what was ignored or not checked, so they are never omitted.
pub(super) fn render(ui: &Ui, overview: &str, health: &Health, footers: &[String], notes: &[Note]) -> String {
    let width = ui.screen.prose_width();
    let mut problems = health.problems();
    problems.retain(|problem| !health.run_symptoms.contains(&problem.text));
    if !health.is_bad() {
        problems.stable_sort_by_key(|problem| problem.code != Code::RunUnfinished);
    }

    let mut parts = vec![overview.to_owned()];
    let mut has_omissions = problems.len() > 1 || !health.run_symptoms.is_empty() || !notes.is_empty();
    if let Some(first) = problems.first() {
        let NextStep { step, alternatives } = first.hint.split_next_step();
        parts.push(render_finding(&render_severity(first, ui.paint()), &first.text, &step, width));
        has_omissions |= !alternatives.is_empty();
    }

    // The other findings keep one line at least.
    let spare = count_free_lines(&parts, footers).saturating_sub(if problems.len() > 1 { 2 } else { 0 });
    parts.extend(changes::render(ui, &health.differences, spare.min(changes::MAX_LINES)));

    let others = render_other_findings(ui, &problems, notes, count_free_lines(&parts, footers));
    if !others.is_empty() {
        parts.push(others.join("\n"));
    }

    parts.extend_from_slice(footers);
    if has_omissions {
        parts.push(ui.paint().dim(Details::InVerboseOutput.describe()));
    }
    parts.join("\n\n")
}

/// The lines that one more part may have. Each part is followed by an empty line, and the pointer to `-v` by none.
fn count_free_lines(parts: &[String], footers: &[String]) -> usize {
    let used: usize = parts.iter().chain(footers).map(|part| part.lines().count() + 1).sum();
    SCREEN_LINES.saturating_sub(used + 2)
}

/// The findings after the first problem, in as much detail as `available` lines allow.
fn render_other_findings(ui: &Ui, problems: &[Problem], notes: &[Note], available: usize) -> Vec<String> {
    let width = ui.screen.prose_width();
    let others = problems.get(1..).unwrap_or_default();

    // During an outage, warnings would distract from its cause.
    let is_outage = problems.first().is_some_and(|first| first.severity == Severity::Critical);
    let warnings = if is_outage { Warnings::Merged } else { Warnings::Separate };
    let mut complete = Vec::new();
    for finding in collect_findings(ui, others, notes, warnings) {
        complete.push(render_finding(
            &finding.label,
            &finding.append_similar_count(finding.text),
            &Hint::default(),
            width,
        ));
    }
    if complete.iter().map(|paragraph| paragraph.lines().count()).sum::<usize>() <= available {
        return complete;
    }

    let mut lines: Vec<String> = collect_findings(ui, others, notes, Warnings::Merged)
        .iter()
        .map(|finding| finding.fit_to_line(width))
        .collect();
    if lines.len() > available.max(1) {
        let omitted = lines.split_off(available.saturating_sub(1)).len();
        lines.push(format!("... ({})", text::count(omitted, "more finding")));
    }
    lines
}

fn collect_findings<'a>(ui: &Ui, problems: &'a [Problem], notes: &'a [Note], warnings: Warnings) -> Vec<Finding<'a>> {
    let mut findings = Vec::new();
    for (index, problem) in problems.iter().enumerate() {
        let label = render_severity(problem, ui.paint());
        if warnings == Warnings::Separate || problem.severity == Severity::Critical {
            findings.push(Finding { label, text: &problem.text, similar: 0 });
            continue;
        }

        let is_similar = |other: &&Problem| other.code == problem.code && other.severity != Severity::Critical;
        if !problems[..index].iter().any(|earlier| is_similar(&earlier)) {
            let similar = problems[index + 1..].iter().filter(is_similar).count();
            findings.push(Finding { label, text: first_sentence(&problem.text), similar });
        }
    }

    for note in notes {
        findings.push(Finding { label: ui.paint().cyan("note:"), text: &note.text, similar: 0 });
    }
    findings
}

impl Finding<'_> {
    fn append_similar_count(&self, text: &str) -> String {
        match self.similar {
            0 => text.to_owned(),
            count => format!("{text} ({count} more like this)"),
        }
    }

    fn fit_to_line(&self, width: usize) -> String {
        let reserved = text::width(&self.label) + 1 + self.append_similar_count("").len();
        let sentence = text::cut(&text::escape_line(first_sentence(self.text)), width.saturating_sub(reserved));
        format!("{} {}", self.label, self.append_similar_count(&sentence))
    }
}
