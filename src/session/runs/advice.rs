//! Orders the advice about a run that is unfinished: the repair of its cause first, then the command that continues it.

use super::unfinished::is_blocked;
use crate::base::hint::{Command, Hint, etcdops};
use crate::engine::event::{EventKind, Outcome};
use crate::engine::run::other_run::{OtherRun, RunProgress};
use crate::engine::run::store::StoredRun;
use crate::session::Failure;

/// Puts the best step first in the hint of a run that has just ended.
pub fn advise_after_run(failure: Failure, stored: &StoredRun) -> Failure {
    let run = OtherRun::from_stored(stored);
    if run.revert.is_some() {
        return failure.cause("The restore is not finished. `resume` would continue it.").hint(run.hint());
    }

    let Some(hint) = &failure.hint else { return failure };
    let is_resume = |line: &Hint| line.steps().any(|command| command.name() == "resume");
    let repairs: Hint = hint.lines().take_while(|line| !is_resume(line)).collect();
    let commands: Hint = hint.lines().skip_while(|line| !is_resume(line)).collect();
    if commands.is_empty() {
        return failure;
    }

    if has_failed_twice(stored) {
        return failure.hint(advise_after_second_failure(stored, &repairs, &commands));
    }

    // The error could not name the cause, so the operator has to find it before a resume.
    let first = repairs.command_to_run_now();
    if !stored.state.broken_promises.is_empty() || first.is_some_and(|command| command.name() == "logs") {
        let resume = commands.steps().next().cloned().unwrap_or_else(|| etcdops("resume"));
        let search = repairs.lines().take(1).collect::<Hint>();
        let others = repairs.lines().skip(1).map(Hint::into_alternative).collect::<Hint>();
        let commands = commands.lines().skip(1).collect::<Hint>();
        return failure.hint(search.line(Hint::when("fix the cause, then run", resume)).line(commands).line(others));
    }

    let is_locked = matches!(run.progress, RunProgress::Unfinished(_));
    if !is_locked && first.is_some_and(|command| !is_diagnostic(command)) {
        return failure.hint(repairs.line(commands.into_alternative()));
    }
    failure.hint(put_repairs_first(&repairs, &commands))
}

/// Merges the advice for a fault into the advice for the run that it has stopped. A repair comes first and leads up to
/// the run's own command. Commands that the run's lock would refuse, or that repair nothing, come last.
pub(super) fn put_repairs_first(repairs: &Hint, run_commands: &Hint) -> Hint {
    let resume = run_commands.steps().next().filter(|command| command.name() == "resume");
    let mut first = Hint::default();
    let mut last = Hint::default();

    for line in repairs.lines() {
        let is_usable = !is_blocked(&line) && !line.commands().any(is_diagnostic);
        if line.starts_with_alternative() {
            last = last.line(line);
        } else if is_usable {
            first = first.line(line);
        } else if let Some(repair) = resume.and_then(|resume| line.replace_command_after_repair(resume)) {
            first = first.line(repair);
        } else {
            last = last.line(line);
        }
    }

    let has_resume = first.steps().any(|command| Some(command) == resume);
    let mut commands: Hint = run_commands.lines().skip(usize::from(has_resume)).collect();
    // The next `health` names the resume.
    if first.commands().next().is_some() {
        commands = commands.into_alternative();
    }
    first.line(commands).line(last.into_alternative())
}

/// Advice to resume would now go in a circle.
fn advise_after_second_failure(stored: &StoredRun, repairs: &Hint, commands: &Hint) -> Hint {
    let by_hand = repairs.lines().filter(|line| line.commands().next().is_none() && !line.starts_with_alternative());
    let abandon = etcdops("runs abandon").arg(stored.id.to_string());
    let others = repairs.lines().chain(commands.lines()).filter(|line| {
        line.commands().next().is_some_and(|command| !command.starts_with(&["runs", "abandon"]))
            || line.commands().count() > 1
    });

    by_hand
        .collect::<Hint>()
        .line("this step has failed before, so repeat this command only after a repair")
        .line(Hint::when("if the cause cannot be fixed", abandon))
        .line(others.collect::<Hint>().into_alternative())
}

fn has_failed_twice(stored: &StoredRun) -> bool {
    let mut failed_steps = stored.events.iter().filter_map(|event| match &event.kind {
        EventKind::StepEnded { step, outcome: Outcome::Failed } => Some(step),
        _ => None,
    });
    let last = failed_steps.next_back();

    let is_still_failed = last.is_some_and(|step| stored.state.steps.get(step) == Some(&Outcome::Failed));
    is_still_failed && failed_steps.any(|earlier| Some(earlier) == last)
}

fn is_diagnostic(command: &Command) -> bool {
    let names: [&[&str]; 5] = [&["health"], &["logs"], &["config"], &["members"], &["runs", "show"]];
    names.iter().any(|words| command.starts_with(words))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merge(repairs: &str) -> String {
        let commands = Hint::parse("etcdops resume k3f9\nor abandon the run: etcdops runs abandon k3f9");
        put_repairs_first(&Hint::parse(repairs), &commands).split_next_step().step.to_string()
    }

    #[test]
    fn a_repair_leads_up_to_the_resume() {
        assert_eq!(
            merge("Free space on a, then run: etcdops start a"),
            "Free space on a, then run: etcdops resume k3f9"
        );
        assert_eq!(merge("power on a\nif it is gone: etcdops replace-member a"), "power on a\netcdops resume k3f9");
    }

    #[test]
    fn only_a_repairing_command_that_needs_no_lock_comes_before_the_resume() {
        assert_eq!(merge("etcdops clean a"), "etcdops clean a");
        for repairs in ["etcdops start a", "etcdops health", "or abandon a: etcdops clean a"] {
            assert_eq!(merge(repairs), "etcdops resume k3f9", "{repairs}");
        }
    }
}
