//! The descriptions of steps and of their results, for plans, runs and reports.

use serde_json::Value;

use super::text::escape_controls;
use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use crate::engine::registry;
use crate::step::effects::Message;
use crate::step::{Invocation, SUMMARY_KEY};

pub(super) fn describe_step(plan: &Plan, step: &PlannedStep) -> String {
    describe_wait(plan, step).unwrap_or_else(|| describe_action(step))
}

/// The action and its hosts: host names first, so that they are never cut.
fn describe_action(step: &PlannedStep) -> String {
    let hosts: Vec<&str> = step.calls.iter().filter_map(|call| call.host.as_deref()).collect();
    let what = match (&step.title, step.calls.as_slice()) {
        (Some(title), _) => title.clone(),
        (None, []) => step.path.clone(),
        (None, [first, others @ ..]) => {
            others.iter().fold(first.describe.clone(), |common, call| keep_common_words(&common, &call.describe))
        }
    };
    if hosts.is_empty() { what } else { format!("{}: {what}", hosts.join(", ")) }
}

/// The common part of several hosts' calls; `…` replaces a word in which they differ.
fn keep_common_words(one: &str, other: &str) -> String {
    if one.split(' ').count() != other.split(' ').count() {
        return one.to_owned();
    }
    let words = one.split(' ').zip(other.split(' '));
    let same = |(one, other)| if one == other { one } else { "…" };
    words.map(same).collect::<Vec<_>>().join(" ")
}

/// What a step without a title waits for, if it only waits.
fn describe_wait(plan: &Plan, step: &PlannedStep) -> Option<String> {
    let untitled = step.title.is_none();
    let call = step.calls.first().filter(|call| untitled && only_waits(call))?;
    let texts: Vec<String> =
        call.expect.iter().map(|condition| describe_condition(plan, step, call, condition)).collect();
    (!texts.is_empty()).then(|| format!("wait until {}", texts.join("; ")))
}

/// What a command printed, in the output of its call.
pub(super) fn find_stdout(output: &Value) -> Option<&str> {
    output.get("stdout")?.as_str()
}

/// The message in the output of a call, or what its command printed.
pub(super) fn find_message(output: &Value) -> Option<&str> {
    let message = output.get(SUMMARY_KEY).and_then(Value::as_str).or_else(|| find_stdout(output))?;
    Some(message).filter(|message| !message.trim().is_empty())
}

/// The text of a `confirm` action.
pub(super) fn find_question(call: &PlannedCall) -> Option<String> {
    match &call.effects().message {
        Some(Message::Question { text, .. }) => Some(text.clone()),
        _ => None,
    }
}

/// The text of a `note` action.
pub(super) fn find_note(call: &PlannedCall) -> Option<String> {
    call.effects().note().map(str::to_owned)
}

pub(super) fn only_waits(call: &PlannedCall) -> bool {
    call.effects().only_waits()
}

/// The description of the condition, or its name if it has none yet.
pub(super) fn describe_condition(
    plan: &Plan,
    step: &PlannedStep,
    call: &PlannedCall,
    condition: &Invocation,
) -> String {
    let context = plan.context(step, call);
    let words = registry::build_condition(condition).map(|condition| condition.describe(&context));
    escape_controls(&plan.replace_member_ids(&words.unwrap_or_else(|_| describe_deferred_condition(condition))))
}

/// A condition that waits for the output of an earlier step.
fn describe_deferred_condition(condition: &Invocation) -> String {
    format!("{} {} (known during the run)", condition.name, condition.with)
}

#[cfg(test)]
mod tests {
    use super::describe_action;
    use crate::ui::sample;

    #[test]
    fn a_step_on_several_hosts_is_described_by_the_common_words() {
        let mut step = sample::plan().steps[0].clone();
        step.title = None;
        step.calls = ["etcd-1", "etcd-2"]
            .map(|host| {
                sample::call(Some(host), "etcd.restore", &format!("restore a.db into /srv/{host} with a token"))
            })
            .to_vec();
        assert_eq!(describe_action(&step), "etcd-1, etcd-2: restore a.db into … with a token");
        step.calls[1].describe = "nothing to do".to_owned();
        assert_eq!(describe_action(&step), "etcd-1, etcd-2: restore a.db into /srv/etcd-1 with a token");
    }
}
