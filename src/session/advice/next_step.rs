//! Chooses the one next step after a failure, a refusal or a bad `health`.
//!
//! The candidates are the steps of a hint, in its order. A command qualifies only if its plan would pass. If the plan is
//! refused, the repair that the refusal names takes its place. The command is then printed only behind that repair.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;

use crate::base::hint::{Command, Hint, NextStep, etcdops};
use crate::base::timeouts;
use crate::session::bastion::signals;
use crate::session::{Context, Exit, Failure};
use crate::ui::Format;

/// The longest time by which the choice delays the message of a failure.
const TIMEOUT_AFTER_FAILURE: Duration = Duration::from_secs(15);

/// Refusals can refer to each other, and each plan queries the cluster.
const MAX_TRIALS: usize = 3;

/// The commands whose job one of the options of `recover` can do instead.
const MEMBER_REPAIRS: [&str; 7] =
    ["start", "restart", "add-member", "promote-member", "remove-member", "replace-member", "recover"];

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
        if !refused.is_empty() && candidates.needs_decision() {
            break;
        }
        let NextStep { step, alternatives } = candidates.split_next_step();
        let Some(command) = step.command_to_run_now() else { break };
        let Trial::Refused(refusal) = try_command(context, command, deadline).await else { break };

        refused.push(RefusedCommand { command: command.clone(), refusal: (*refusal).clone() });
        let repairs = list_repairs(context, &refusal, &refused, &alternatives);
        candidates = repairs.spell_out_repetition(command).line(alternatives);
    }

    let Some(first) = refused.first() else { return candidates };
    let advice = drop_refused_commands(&candidates, &refused);
    let (step, alternatives) = if advice.needs_decision() {
        (Hint::default(), advice)
    } else {
        let NextStep { step, alternatives } = advice.split_next_step();
        (step, alternatives)
    };

    let is_dead_end = !step.has_repair() && step.steps().next().is_none();
    let way_out = if is_dead_end { suggest_recovery_options(context, &first.command) } else { Hint::default() };
    first.describe().line(step).line(way_out).line(alternatives)
}

/// The advice without the refused commands, unless a repair or another change comes before them.
fn drop_refused_commands(advice: &Hint, refused: &[RefusedCommand]) -> Hint {
    let is_refused = |command: &Command| refused.iter().any(|earlier| is_same(&earlier.command, command));
    let mut kept = Hint::default();
    let mut is_repaired = false;

    for line in advice.lines() {
        if line.is_alternative() {
            is_repaired = false;
        }
        is_repaired |= line.has_repair();

        if is_repaired || !line.steps().any(is_refused) {
            is_repaired |= line.steps().any(|command| !command.is_diagnostic());
            kept = kept.line(line);
        } else if !line.is_alternative() {
            kept = kept.line(line.repair_before_command().unwrap_or_default());
        }
    }
    kept
}

fn suggest_recovery_options(context: &Context, refused: &Command) -> Hint {
    let menu = etcdops("recover");
    if context.global.command == menu.name() || is_same(refused, &menu) || !MEMBER_REPAIRS.contains(&refused.name()) {
        return Hint::default();
    }
    Hint::when("To choose another option", menu)
}

fn is_same(one: &Command, other: &Command) -> bool {
    one.name_and_args() == other.name_and_args()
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
        let is_current_command = command.name_and_args() == [context.global.command.as_str()];
        let mut known = refused.iter().map(|earlier| &earlier.command).chain(untried.commands());
        is_current_command || known.any(|other| is_same(other, command))
    };

    let advice = refusal.hint.iter().flat_map(Hint::lines).take_while(|line| !line.needs_decision());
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
