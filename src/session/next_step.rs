//! Chooses the one next step after a failure, a refusal or a bad `health`.
//!
//! The candidates are the steps of a hint, in its order. A command qualifies only if its plan would pass. If the plan is
//! refused, the repair that the refusal names takes its place.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;

use super::{Context, Exit, Failure, signals};
use crate::base::hint::{Command, Hint, NextStep};
use crate::base::timeouts;
use crate::ui::Format;

/// The longest time by which the choice delays the message of a failure.
const TIMEOUT_AFTER_FAILURE: Duration = Duration::from_secs(15);

/// Refusals can refer to each other, and each plan queries the cluster.
const MAX_TRIALS: usize = 3;

/// Plans a command line without output, questions or changes.
pub type TryCommand = for<'a> fn(&'a Context, Vec<String>) -> LocalBoxFuture<'a, Trial>;

pub enum Trial {
    Passed,
    Refused(Box<Failure>),
    /// The command has no plan, needs more input, or was not planned in time. It still runs its own checks before it
    /// changes anything.
    Inconclusive,
}

/// A command whose plan is refused.
struct RefusedCommand {
    command: Command,
    refusal: Failure,
}

impl RefusedCommand {
    fn describe(&self) -> Hint {
        let reason = strip_goal(&self.refusal.message);
        let period = if reason.ends_with(':') { "" } else { "." };
        let headline = Hint::text(format!("`{}` cannot run yet: {reason}{period}", self.command.name()));

        headline.line(self.refusal.findings.essential_causes.iter().map(Hint::text).collect::<Hint>())
    }
}

/// The failure with a hint that starts with its next step.
pub(crate) async fn add_to_failure(context: &Context, failure: Failure) -> Failure {
    let has_next_step = !failure.is_paused && !matches!(failure.exit, Exit::Usage | Exit::Declined | Exit::Bug);
    let Some(hint) = failure.hint.as_ref().filter(|_| has_next_step) else { return failure };

    context.ui.set_status(Some("Checking the next step"));
    let hint = Some(choose(context, hint, TIMEOUT_AFTER_FAILURE).await);
    context.ui.set_status(None);
    Failure { hint, ..failure }
}

/// Returns the hint without the leading commands that would be refused.
pub(crate) async fn choose(context: &Context, hint: &Hint, timeout: Duration) -> Hint {
    if !may_plan(context) {
        return hint.clone();
    }

    let deadline = timeouts::Instant::now() + timeout;
    let mut candidates = hint.clone();
    let mut refused: Vec<RefusedCommand> = Vec::new();

    while refused.len() < MAX_TRIALS {
        let NextStep { step, alternatives } = candidates.split_next_step();
        let Some(command) = step.command_to_run_now() else { break };
        let Trial::Refused(refusal) = try_command(context, command, deadline).await else { break };

        refused.push(RefusedCommand { command: command.clone(), refusal: (*refusal).clone() });
        let repairs = list_repairs(context, &refusal, &refused, &alternatives);
        candidates = repairs.spell_out_repetition(command).line(alternatives);
    }

    let Some(first) = refused.first() else { return candidates };
    let reason = first.describe();
    if candidates.is_empty() || candidates.starts_with_alternative() || refused.len() == MAX_TRIALS {
        return reason.line(Hint::when("Fix that, then run", first.command.clone()));
    }
    reason.line(candidates)
}

/// The refusal of this command's plan, if the plan is refused within `timeout`.
pub(crate) async fn find_refusal(context: &Context, command: &Command, timeout: Duration) -> Option<Failure> {
    match try_command(context, command, timeouts::Instant::now() + timeout).await {
        Trial::Refused(refusal) => Some(*refusal),
        Trial::Passed | Trial::Inconclusive => None,
    }
}

/// The reason in `cannot GOAL: REASON`.
pub(crate) fn strip_goal(message: &str) -> &str {
    let reason = message.strip_prefix("cannot ").and_then(|rest| rest.split_once(": "));
    reason.map_or(message, |(_, reason)| reason).trim_end_matches('.')
}

/// The advice of a refusal, without the commands that would lead in a circle.
fn list_repairs(context: &Context, refusal: &Failure, refused: &[RefusedCommand], untried: &Hint) -> Hint {
    let is_circular = |command: &Command| {
        let is_same = |other: &Command| other.name_and_args() == command.name_and_args();
        let is_current_command = command.name_and_args() == [context.global.command.as_str()];
        is_current_command || refused.iter().any(|earlier| is_same(&earlier.command)) || untried.commands().any(is_same)
    };

    let advice = refusal.hint.iter().flat_map(Hint::lines).take_while(|line| !line.starts_with_alternative());
    advice.filter(|line| !line.command_to_run_now().is_some_and(is_circular)).collect()
}

async fn try_command(context: &Context, command: &Command, deadline: timeouts::Instant) -> Trial {
    let Some(try_command) = context.try_command else { return Trial::Inconclusive };

    // The command as it is printed, with the flags that select the cluster.
    let adapted = context.ui.cluster_flags().adapt(&command.clone().into());
    let Some(argv) = adapted.command_to_run_now().map(Command::argv) else { return Trial::Inconclusive };

    let trial = timeouts::timeout(deadline - timeouts::Instant::now(), try_command(context, argv));
    tokio::select! {
        biased;
        () = signals::wait_for_further_signal() => Trial::Inconclusive,
        trial = trial => trial.unwrap_or(Trial::Inconclusive),
    }
}

/// A plan needs SSH, and takes time that monitoring does not have.
fn may_plan(context: &Context) -> bool {
    !context.global.no_ssh && context.ui.options.format == Format::Table
}
