//! The Downtime, Data loss, Quorum, Freeze and Hooks rows of a plan.

use std::time::Duration;

use super::chain::has_sequel;
use super::short::{choose_quorum_tone, format_voters};
use super::{View, hooks, predict_model_during};
use crate::base::duration::Span;
use crate::base::humanize::and_list;
use crate::cluster::host::Host;
use crate::cluster::model::Model;
use crate::engine::plan::impact::{DataLoss, Downtime, PendingStep, predict_downtime};
use crate::engine::plan::types::Plan;
use crate::step::Effects;
use crate::step::effects::DependentEffect;
use crate::ui::paint::{Paint, Tone};
use crate::ui::text::{self, escape_line};

/// Longer time limits are those of copies, and do not show how long the interruption will be.
const LONGEST_INTERRUPTION: Duration = Duration::from_mins(30);

/// The number under which the step with an index is shown above the rows.
type Numbering<'a> = dyn Fn(usize) -> usize + 'a;

/// The rows. A plan that changes neither the cluster nor a host has only those that its runbook declares.
pub(super) fn render(plan: &Plan, pending: &[PendingStep<'_>], view: &View<'_>, number: &Numbering<'_>) -> String {
    let first = pending.iter().find_map(|(_, step)| step.model_before.as_ref());
    let now = view.now.or(first).unwrap_or(&plan.baseline.model);
    let touches_cluster = plan.locks_hosts();

    let downtime = match &plan.summary.downtime {
        Some(declared) => Some(escape_line(declared)),
        None if touches_cluster => Some(describe_predicted_downtime(plan, now, pending, number)),
        None => None,
    };
    let downtime = downtime.map(|of_etcd| add_stopped_dependents(of_etcd, plan));
    let (loss_tone, loss) = match plan.data_loss(pending) {
        DataLoss::None => (Tone::Plain, touches_cluster.then(|| "none".to_owned())),
        DataLoss::Unknown(steps) => {
            (Tone::Warning, Some(format!("unknown, depends on {}", format_step_numbers(&steps, number))))
        }
        DataLoss::Unverified(reason) => (Tone::Warning, Some(format!("unknown, {}", escape_line(&reason)))),
        DataLoss::Lost(writes) => (Tone::Bad, Some(escape_line(&writes))),
    };
    let quorum = if touches_cluster && !has_sequel(plan) { describe_quorum(now, pending, view.paint) } else { None };

    let rows = [
        ("Downtime", Tone::Plain, downtime),
        ("Data loss", loss_tone, loss),
        ("Quorum", Tone::Plain, quorum),
        ("Freeze", Tone::Plain, describe_freeze(plan, pending)),
        ("Hooks", Tone::Plain, hooks::describe(plan)),
    ];
    let lines = rows.into_iter().filter_map(|(label, tone, body)| {
        let head = format!("  {}  ", text::pad(&view.paint.tone(tone, label), 9));
        Some(text::wrap(&head, &body?, view.columns))
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Adds the units that systemd stops together with etcd.
fn add_stopped_dependents(downtime: String, plan: &Plan) -> String {
    let affected = plan.summary.dependents.iter().filter(|dependents| !dependents.stopped.is_empty());
    let places: Vec<String> = affected.map(|one| format!("{} on {}", and_list(&one.stopped), one.host)).collect();
    if places.is_empty() {
        return downtime;
    }

    let units = format!("{} while etcd is stopped there (BindsTo=)", escape_line(&places.join(", ")));
    if downtime == "none" { format!("only {units}") } else { format!("{downtime}; also {units}") }
}

/// The hosts on which the plan pauses configuration management, and what becomes of the pause.
fn describe_freeze(plan: &Plan, pending: &[PendingStep<'_>]) -> Option<String> {
    let find_hosts = |test: fn(&Effects) -> bool| {
        let calls = pending.iter().flat_map(|(_, step)| &step.calls).filter(|call| test(call.effects()));
        let names: Vec<&str> = calls.filter_map(|call| call.host.as_deref()).collect();
        let hosts =
            plan.cluster.hosts.iter().filter(|host| host.freeze.is_some() && names.contains(&host.name.as_str()));
        hosts.collect::<Vec<&Host>>()
    };
    let frozen = find_hosts(Effects::freezes);
    let thawed = find_hosts(|effects| effects.dependents == Some(DependentEffect::Thaws));
    if frozen.is_empty() {
        return None;
    }

    let may_lift_earlier_freeze =
        thawed.iter().filter_map(|host| host.freeze.as_ref()).any(|freeze| freeze.earlier_freeze_check().is_none());
    let afterwards = if thawed.is_empty() {
        "also after the run"
    } else if may_lift_earlier_freeze {
        "then thawed even if it was frozen before (set `freeze.check` to prevent that)"
    } else {
        "then left as it was found"
    };

    let hosts = match frozen.as_slice() {
        [host] => escape_line(&host.name),
        several => format!("{} hosts", several.len()),
    };
    Some(format!("configuration management on {hosts}, {afterwards}"))
}

/// `step 2`, `steps 2 and 4`.
fn format_step_numbers(steps: &[usize], number: &Numbering<'_>) -> String {
    let mut numbers: Vec<String> = steps.iter().map(|index| number(*index).to_string()).collect();
    numbers.dedup();
    format!("{} {}", if numbers.len() == 1 { "step" } else { "steps" }, and_list(&numbers))
}

fn describe_predicted_downtime(
    plan: &Plan,
    now: &Model,
    pending: &[PendingStep<'_>],
    number: &Numbering<'_>,
) -> String {
    match predict_downtime(now, pending) {
        Downtime::None => {
            let opaque = pending.iter().filter(|(_, step)| plan.is_opaque(step));
            let opaque: Vec<usize> = opaque.map(|(index, _)| *index).collect();
            if opaque.is_empty() {
                return "none".to_owned();
            }
            format!("none planned, but depends on {}", format_step_numbers(&opaque, number))
        }
        Downtime::Between(from, to) if number(from) == number(to) => {
            format!("during step {}{}", number(from), describe_time_limit(pending, from, to))
        }
        Downtime::Between(from, to) => {
            format!(
                "from step {} until step {} is done{}",
                number(from),
                number(to),
                describe_time_limit(pending, from, to)
            )
        }
        Downtime::From(from) => format!("from step {} until you start etcd again", number(from)),
        Downtime::Until(to) => format!("until step {} is done", number(to)),
        Downtime::Throughout if now.members.is_empty() => "unknown, because no member responds".to_owned(),
        Downtime::Throughout => "continues, because this plan does not restore quorum".to_owned(),
    }
}

/// The sum of the time limits of these steps, if it is informative.
fn describe_time_limit(pending: &[PendingStep<'_>], from: usize, to: usize) -> String {
    let inside = pending.iter().filter(|(index, _)| (from..=to).contains(index));
    let spans = inside.filter_map(|(_, step)| step.within.or(step.timeout));
    let sum = spans.fold(Duration::ZERO, |sum, span| sum.saturating_add(span.0));
    if sum.is_zero() || sum > LONGEST_INTERRUPTION {
        return String::new();
    }
    format!(" (at most {} if nothing fails)", Span(sum))
}

/// The voters now, at their lowest, and in the end, as far as they differ. `None` if they are never known.
fn describe_quorum(now: &Model, pending: &[PendingStep<'_>], paint: Paint) -> Option<String> {
    let mut moments = Vec::new();
    for (_, step) in pending {
        let (Some(before), Some(after)) = (&step.model_before, &step.model_after) else {
            continue;
        };
        moments.push(predict_model_during(step, &before.forecast()));
        moments.push(after.forecast());
    }

    let last = moments.last().unwrap_or(now);
    let describe =
        |model: &Model, when: &str| format!("{} {when}", paint.tone(choose_quorum_tone(model), &format_voters(model)));
    if now.voter_count() == 0 {
        return (last.voter_count() > 0).then(|| describe(last, "afterwards"));
    }
    if last.is_served_elsewhere() {
        return Some("the other side keeps serving".to_owned());
    }

    // `None`, for no quorum, sorts first.
    let lowest = moments.iter().min_by_key(|model| model.fault_tolerance());
    let dip = lowest.filter(|lowest| lowest.fault_tolerance() < now.fault_tolerance().min(last.fault_tolerance()));
    Some(match dip {
        Some(dip) => [describe(now, "now"), describe(dip, "at worst"), describe(last, "afterwards")].join(", "),
        None if format_voters(now) == format_voters(last) => describe(now, "now and afterwards"),
        None => [describe(now, "now"), describe(last, "afterwards")].join(", "),
    })
}
