//! The steps of a plan: grouped by phase, numbered, each with what must hold before and after.

use super::short::{format_voters, render_quorum};
use super::{View, hooks, predict_model_during, render_section};
use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use crate::step::{ReleaseWhen, Risk};
use crate::ui::paint::Tone;
use crate::ui::step_description::{describe_condition, describe_step, only_waits};
use crate::ui::text::{self, escape_controls};

/// The commands to type for a call of a step; empty if there are none.
pub type Commands<'a> = dyn Fn(&PlannedStep, &PlannedCall) -> Vec<String> + 'a;

/// The details of a step are indented by the width of `   3 DESTROY  `.
const INDENT: usize = 14;

/// All steps, below the titles of their phases.
pub(super) fn render(plan: &Plan, view: &View<'_>) -> String {
    let mut lines: Vec<String> = Vec::new();
    for (index, step) in plan.steps.iter().enumerate() {
        lines.extend(hooks::render_at(plan, index, view));
        if let Some(phase) = plan.summary.phases.iter().find(|phase| phase.steps.start == index) {
            if index > 0 {
                lines.push(String::new());
            }
            lines.push(view.paint.cyan(&text::wrap("  ", &text::escape_line(&phase.title), view.columns)));
        }
        lines.extend(render_step(plan, index, step, view));
    }
    lines.extend(hooks::render_at(plan, plan.steps.len(), view));
    render_section(view, "Steps", &lines.join("\n"))
}

fn render_step(plan: &Plan, index: usize, step: &PlannedStep, view: &View<'_>) -> Vec<String> {
    if view.done.contains(&step.path) {
        let what = describe_step(plan, step);
        let head = format!("{:>4} done     ", index + 1);
        let lines = text::wrap(&head, &escape_controls(&what), view.columns);
        return lines.lines().map(|line| view.paint.dim(line)).collect();
    }

    let mut block = StepBlock::new(index, step, view);
    block.add_calls(step);
    for call in &step.calls {
        block.add_conditions(plan, step, call);
    }
    if let Some(commands) = view.commands {
        for call in &step.calls {
            block.add_commands(call, &commands(step, call));
        }
    }
    block.add_holds(plan);
    block.add_quorum(step);
    block.lines
}

struct StepBlock<'a> {
    index: usize,
    risk: Risk,
    view: &'a View<'a>,
    lines: Vec<String>,
    /// The lines below the first one: those that several calls share are shown once.
    details: Vec<String>,
}

impl<'a> StepBlock<'a> {
    fn new(index: usize, step: &PlannedStep, view: &'a View<'a>) -> Self {
        Self { index, risk: step.risk, view, lines: Vec::new(), details: Vec::new() }
    }

    /// The first line of a step: number, risk, hosts, what.
    fn add_headline(&mut self, body: &str) {
        let (word, tone) = match self.risk {
            Risk::ReadOnly => ("check", Tone::Faint),
            Risk::Change => ("change", Tone::Strong),
            Risk::Destroy => ("DESTROY", Tone::Bad),
        };
        let risk = self.view.paint.tone(tone, word);
        let head = format!("{:>4} {}  ", self.index + 1, text::pad(&risk, 7));
        self.lines.push(text::wrap(&head, body, self.view.columns));
    }

    fn add_detail(&mut self, label: &str, body: &str) {
        let head = format!("{}{} ", " ".repeat(INDENT), self.view.paint.dim(label));
        let line = text::wrap(&head, body, self.view.columns);
        if !self.details.contains(&line) {
            self.details.push(line.clone());
            self.lines.push(line);
        }
    }

    /// One line if all hosts do the same, otherwise one for each.
    fn add_calls(&mut self, step: &PlannedStep) {
        let concurrency = describe_concurrency(step);
        let are_calls_alike = step.calls.windows(2).all(|pair| pair[0].describe == pair[1].describe);
        let hosts: Vec<&str> = step.calls.iter().filter_map(|call| call.host.as_deref()).collect();
        let what = escape_controls(step.calls.first().map_or("", |call| call.describe.as_str()));
        match &step.title {
            Some(title) => self.add_headline(&escape_controls(title)),
            None if are_calls_alike && hosts.is_empty() => self.add_headline(&what),
            None if are_calls_alike => self.add_headline(&format!("{}: {what}{concurrency}", hosts.join(", "))),
            None => self.add_headline(&format!("on {}{concurrency}", text::count(step.calls.len(), "host"))),
        }

        let title_says_all = step.title.is_some() && step.calls.iter().all(only_waits);
        if title_says_all {
            return;
        }

        if step.title.is_some() && are_calls_alike {
            let place = if hosts.is_empty() { String::new() } else { format!("{}: ", hosts.join(", ")) };
            self.add_detail("·", &format!("{place}{what}{concurrency}"));
        } else if !are_calls_alike {
            for call in &step.calls {
                let place = call.host.as_ref().map_or_else(String::new, |host| format!("{host}: "));
                self.add_detail("·", &format!("{place}{}", escape_controls(&call.describe)));
            }
        }
    }

    fn add_conditions(&mut self, plan: &Plan, step: &PlannedStep, call: &PlannedCall) {
        if let Some(loses) = &call.loses {
            let label = self.view.paint.red("loses:");
            self.add_detail(&label, &escape_controls(loses));
        }
        for condition in &call.done_when {
            self.add_detail("skipped if:", &describe_condition(plan, step, call, condition));
        }
        for condition in &call.guard {
            self.add_detail("only if:", &describe_condition(plan, step, call, condition));
        }
        let within = step.within.map_or_else(String::new, |span| format!(" (within {span})"));
        for condition in &call.expect {
            let text = describe_condition(plan, step, call, condition);
            self.add_detail("until:", &format!("{text}{within}"));
        }
    }

    fn add_commands(&mut self, call: &PlannedCall, commands: &[String]) {
        let Some(first) = commands.first() else {
            return;
        };
        let place = call.host.as_deref().filter(|_| !first.starts_with("ssh "));
        if let Some(host) = place {
            self.lines.push(format!("{}{}", " ".repeat(INDENT), self.view.paint.dim(&format!("# on {host}"))));
        }
        // Commands are copied: they are neither wrapped nor coloured.
        for line in commands.iter().flat_map(|command| command.lines()) {
            self.lines.push(format!("{}{}", " ".repeat(INDENT), escape_controls(line)).trim_end().to_owned());
        }
    }

    fn add_holds(&mut self, plan: &Plan) {
        for hold in plan.holds() {
            if hold.acquire == self.index {
                let also = match hold.release_when {
                    ReleaseWhen::Always => "also after a failure",
                    ReleaseWhen::OnSuccess => "but not after a failure",
                };
                self.add_detail("temporary:", &format!("reverted by step {}, {also}", hold.release + 1));
            } else if hold.release == self.index {
                self.add_detail("reverts:", &format!("step {}", hold.acquire + 1));
            }
        }
    }

    fn add_quorum(&mut self, step: &PlannedStep) {
        if step.outage.is_some() {
            let label = self.view.paint.red("outage:");
            self.add_detail(&label, "the cluster stops serving requests");
        }
        let (Some(before), Some(after)) = (&step.model_before, &step.model_after) else {
            return;
        };
        let before = before.forecast();
        let after = after.forecast();
        let meanwhile = predict_model_during(step, &before);
        if format_voters(&meanwhile) != format_voters(&before) && format_voters(&meanwhile) != format_voters(&after) {
            let text = render_quorum(&meanwhile, self.view.paint);
            self.add_detail("meanwhile:", &text);
        }
        if format_voters(&before) != format_voters(&after) {
            let text = render_quorum(&after, self.view.paint);
            self.add_detail("quorum:", &text);
        }
    }
}

/// ` (all at once)`, if there are several hosts.
fn describe_concurrency(step: &PlannedStep) -> String {
    match (step.calls.len(), step.at_once) {
        (0 | 1, _) => String::new(),
        (_, None) => " (all at once)".to_owned(),
        (_, Some(1)) => " (one at a time)".to_owned(),
        (_, Some(count)) => format!(" ({count} at a time)"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::render as render_plan;
    use super::*;
    use crate::ui::paint::Paint;
    use crate::ui::sample;

    #[test]
    fn a_full_plan_has_all_sections_and_fits_in_80_columns() {
        let text = render_plan(&sample::plan(), &View::new(80, Paint::PLAIN));
        assert_eq!(
            text,
            "\
Restart etcd-2
  cluster tools-k8s · runbook restart · run 2026-11-20-1304-k3f9
  with hosts=etcd-2

Members
  cluster cdf818c672c70bdf: ●●● 3 of 3, can lose 1
  MEMBER            NAME    ROLE   STATE  VERSION
  8211f1d0f64f3261  etcd-1  voter  up     3.5.30
  8211f1d0f64f3262  etcd-2  voter  up     3.5.30
  8211f1d0f64f3263  etcd-3  voter  up     3.5.30

Checks
  ✓ every member is healthy (found: 3 of 3 healthy)
  ! the clocks of all hosts agree within 1s (found: etcd-3 is 4.1s ahead);
    failed, overridden with --accept

Steps
   1 change   move leadership away from etcd-2
   2 DESTROY  etcd-2: stop etcd
              loses: etcd-2 serves no clients until it is started
              only if: every voter is healthy
              temporary: reverted by step 4, also after a failure
              quorum: ●●○ 2 of 3, can lose 0
   3 change   etcd-2: start etcd
              until: every voter is healthy (within 2m)
              quorum: ●●● 3 of 3, can lose 1
   4 change   etcd-2: start etcd, if it is stopped
              reverts: step 2

4 steps: 3 change, 1 destroy; on etcd-2.

  Downtime   none
  Data loss  none
  Quorum     ●●● 3 of 3 now, ●●○ 2 of 3 at worst, ●●● 3 of 3 afterwards

  ! You override a failed check (--accept clock): etcd-3 is 4.1s ahead
  ! etcd-2 serves no clients until it is started
  ! etcd-3 runs with debug logging until 13:30; that is left as it is."
        );
        assert!(text.lines().all(|line| line.chars().count() <= 80 && line.trim_end() == line));
    }

    #[test]
    fn commands_are_shown_whole_on_request() {
        let long = format!("systemctl stop etcd && {}", "x".repeat(100));
        let commands = |_: &PlannedStep, call: &PlannedCall| {
            if call.host.is_some() { vec![long.clone()] } else { Vec::new() }
        };
        let mut view = View::new(80, Paint::PLAIN);
        view.commands = Some(&commands);
        let text = render_plan(&sample::plan(), &view);
        assert_eq!(text.matches(&long).count(), 3, "{text}");
        assert_eq!(text.matches("# on etcd-2").count(), 3, "{text}");
    }

    #[test]
    fn hosts_that_do_the_same_share_a_line_and_long_names_stay_whole() {
        let names: Vec<String> =
            (1..=5).map(|number| format!("tools-k8s-etcd-{number:02}.tools.eqiad1.wikimedia.cloud")).collect();
        let calls = names.iter().map(|name| sample::call(Some(name), "file.put", "put the backup")).collect();
        let mut plan = sample::plan();
        plan.steps = vec![sample::step("prepared/upload", Risk::Change, calls)];
        let text = render_plan(&plan, &View::new(80, Paint::PLAIN));
        for name in &names {
            assert_eq!(text.matches(name.as_str()).count(), 2, "{text}");
        }
        assert!(text.contains("(all at once)"), "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    }
}
