//! The screen after a successful run: the result, the next steps, and where to find details.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Ui;
use super::step_output::{self, Backup};
use super::text::{self, escape_controls};
use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::cluster::model::Model;
use crate::cluster::observed::Observed;
use crate::engine::event::{Event, EventKind};
use crate::engine::plan::types::Plan;
use crate::procedures::health::summary;
use crate::step::Effects;

/// The facts of a successful run.
#[derive(Clone, Copy)]
pub struct Closing<'a> {
    pub plan: &'a Plan,
    pub took: Duration,
    /// The sentence from [`health`], if the cluster was checked.
    pub health: Option<&'a str>,
}

impl Closing<'_> {
    /// `Replaced etcd-3 with etcd-4 in 11s. prod is healthy: 3 of 3 members up.`
    fn render_result(&self, width: usize) -> String {
        let plan = self.plan;
        let took = format_duration(self.took);
        let result = match &plan.summary.result {
            Some(result) if is_idle(plan) => format!("{result}."),
            Some(result) => format!("{result} in {took}."),
            None => format!("{}: done in {took}.", plan.title),
        };
        let result = escape_controls(&plan.replace_member_ids(&result));
        let Some(health) = self.health.map(escape_controls) else {
            return text::wrap("", &result, width);
        };
        let separator = if text::width(&result) + text::width(&health) < width { ' ' } else { '\n' };
        text::wrap("", &format!("{result}{separator}{health}"), width)
    }

    /// The part before the offer to update the inventory. `events` provide the name and path of a backup.
    pub fn render_head(&self, ui: &Ui, events: &[Event]) -> Option<String> {
        let plan = self.plan;
        if is_idle(plan) && plan.summary.result.is_none() && !plan.steps.is_empty() {
            return None;
        }
        let mut lines = vec![self.render_result(wrap_width(ui))];
        for backup in list_requested_backups(plan, events) {
            lines.push(format!("  Name  {}\n  Path  {}", escape_controls(&backup.name), escape_controls(&backup.path)));
        }
        let gap = if plan.steps.is_empty() { "" } else { "\n" };
        Some(format!("{gap}{}", lines.join("\n")))
    }

    /// The part after that offer.
    pub fn render_tail(&self, ui: &Ui) -> Option<String> {
        let mut parts = Vec::from_iter(render_next_steps(self.plan, ui));
        if !is_idle(self.plan) && !is_backup(self.plan) {
            parts.push(text::wrap("", &suggest_runs_show(self.plan), wrap_width(ui)));
        }
        (!parts.is_empty()).then(|| format!("\n{}", parts.join("\n\n")))
    }

    /// Both parts, without a backup's name and path.
    pub fn render(&self, ui: &Ui) -> String {
        self.render_head(ui, &[]).into_iter().chain(self.render_tail(ui)).collect::<Vec<_>>().join("\n")
    }
}

/// In a pipe, lines are not wrapped.
fn wrap_width(ui: &Ui) -> usize {
    ui.screen.stdout_columns.unwrap_or(usize::MAX)
}

/// Whether the plan has nothing to do except to show notes.
fn is_idle(plan: &Plan) -> bool {
    plan.steps.iter().all(step_output::is_message)
}

fn is_backup(plan: &Plan) -> bool {
    matches!(plan.runbook.as_str(), "backup" | "backup-offline")
}

/// The backups of a run whose purpose is to take one.
pub fn list_requested_backups(plan: &Plan, events: &[Event]) -> Vec<Backup> {
    if is_backup(plan) { Backup::list_made_in_run(plan, events) } else { Vec::new() }
}

/// The state of the cluster after a run. A healthy cluster that tolerates no failure is reported as such.
pub fn describe_health(cluster: &str, observed: &Observed) -> String {
    let sentence = summary::sentence(cluster, observed);
    if summary::is_healthy(observed) && observed.model().fault_tolerance() == Some(0) {
        return format!("{}, can lose 0.", sentence.trim_end_matches('.'));
    }
    sentence
}

/// The numbered list of work that remains, with its heading.
pub fn render_next_steps(plan: &Plan, ui: &Ui) -> Option<String> {
    let mut items = Vec::new();
    for (index, step) in describe_next_steps(plan).iter().enumerate() {
        let step = ui.with_cluster_flags(&escape_controls(step));
        items.push(text::wrap(&format!("  {}. ", index + 1), &step, wrap_width(ui)));
    }
    (!items.is_empty()).then(|| format!("Next steps:\n{}", items.join("\n")))
}

/// Each next step as `Text: command`, or as a sentence.
pub(super) fn describe_next_steps(plan: &Plan) -> Vec<String> {
    let texts = plan.summary.next_steps.iter().map(|step| {
        let text = plan.replace_member_ids(step.text.trim());
        match &step.command {
            Some(command) => format!("{}: {command}", text.trim_end_matches(['.', ':'])),
            None => text,
        }
    });
    texts.collect()
}

fn suggest_runs_show(plan: &Plan) -> String {
    let has_records = plan.has_effect(Effects::reports_members);
    let peer_urls = |model: &Model| -> BTreeSet<String> {
        model.members.iter().flat_map(|member| member.peer_urls.clone()).collect()
    };
    let end = plan.steps.iter().rev().find_map(|step| step.model_after.as_ref());
    let has_moved = end.is_some_and(|end| {
        peer_urls(end) != peer_urls(&plan.baseline.model) || end.voter_count() != plan.baseline.model.voter_count()
    });
    let what = if has_records && has_moved { "Details, DNS records and firewall rules" } else { "Details" };
    format!("{what}: {}", etcdops("runs show").arg(&plan.run))
}

/// The time from the last confirmation to the last event.
pub fn measure_elapsed(events: &[Event]) -> Duration {
    let began = events.iter().rfind(|event| matches!(event.kind, EventKind::Confirmed { .. }));
    let span = began.zip(events.last()).map(|(first, last)| last.at.duration_since(first.at));
    span.and_then(|span| Duration::try_from(span).ok()).unwrap_or_default()
}

/// `2.1s`, `21s` or `1m30s`.
pub fn format_duration(length: Duration) -> String {
    let seconds = length.as_secs_f64();
    if seconds < 9.95 {
        return format!("{seconds:.1}s");
    }
    Span(Duration::from_secs_f64(seconds.round())).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_durations_are_rounded_to_seconds() {
        let shown = [0, 2_140, 9_960, 21_400, 89_700].map(|millis| format_duration(Duration::from_millis(millis)));
        assert_eq!(shown, ["0.0s", "2.1s", "10s", "21s", "1m30s"]);
    }
}
