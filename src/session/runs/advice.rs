//! Orders the advice about a run that is unfinished: the repair of its cause first, then the command that continues it.

use super::unfinished::needs_lock;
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
    let Some(resume) = commands.steps().next().cloned() else { return failure };

    // Another command does what the run cannot, such as replacing a corrupt member.
    let first = repairs.command_to_run_now();
    let is_locked = matches!(run.progress, RunProgress::Unfinished(_));
    if !is_locked && first.is_some_and(|command| !command.is_diagnostic()) {
        return failure.hint(repairs.or(commands));
    }

    if has_failed_twice(stored) {
        return failure.hint(advise_after_second_failure(stored, &repairs, &commands));
    }

    // The error could not name the cause, so the operator has to find it before a resume.
    if !stored.state.broken_promises.is_empty() || first.is_some_and(|command| command.name() == "logs") {
        let search: Hint = repairs.lines().take(1).collect();
        let others: Hint = commands.lines().skip(1).chain(repairs.lines().skip(1)).collect();
        let resume = Hint::text("fix the cause").and_run(resume);
        return failure.hint(search.line(resume).or(others));
    }

    failure.hint(put_repairs_first(&repairs, &commands))
}

/// The lines of the advice for a fault, by what they need.
struct SortedAdvice {
    /// Repairs by hand, and commands that work while a run locks the hosts.
    usable: Hint,
    others: Hint,
}

impl SortedAdvice {
    fn new(advice: &Hint) -> Self {
        let mut usable: Vec<Hint> = Vec::new();
        let mut others = Hint::default();
        let mut is_in_alternative = false;

        for line in advice.lines() {
            is_in_alternative |= line.is_alternative();
            let repair = if is_in_alternative {
                None
            } else if needs_lock(&line) || line.commands().any(Command::is_diagnostic) {
                line.repair_before_command()
            } else {
                Some(line.clone())
            };

            match repair {
                Some(repair) if usable.contains(&repair) => {}
                Some(repair) => usable.push(repair),
                None => others = others.line(line),
            }
        }
        Self { usable: usable.into_iter().collect(), others }
    }
}

/// Merges the advice for a fault into the advice for the run that it has stopped. A repair comes first and leads up to
/// the run's own command. Commands that the run's lock would refuse, or that repair nothing, come last.
pub(super) fn put_repairs_first(repairs: &Hint, run_commands: &Hint) -> Hint {
    let SortedAdvice { usable, others } = SortedAdvice::new(repairs);
    let resume = run_commands.lines().next().and_then(|line| line.steps().next().cloned());

    let advice = match resume.filter(|command| command.name() == "resume") {
        Some(resume) if !usable.is_empty() => {
            usable.line(Hint::after("then run", resume)).line(run_commands.lines().skip(1).collect::<Hint>())
        }
        _ => usable.line(run_commands.clone()),
    };
    advice.or(others)
}

/// Advice to resume would now go in a circle.
fn advise_after_second_failure(stored: &StoredRun, repairs: &Hint, commands: &Hint) -> Hint {
    let SortedAdvice { usable, others } = SortedAdvice::new(repairs);
    let abandon = etcdops("runs abandon").arg(stored.id.to_string());
    let is_only_abandon = |line: &Hint| line.commands().all(|command| command.starts_with(&["runs", "abandon"]));
    let others: Hint = commands.lines().filter(|line| !is_only_abandon(line)).chain(others.lines()).collect();

    usable
        .line("this step has failed before, so repeat this command only after a repair")
        .line(Hint::when("if the cause cannot be fixed", abandon))
        .or(others)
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

#[cfg(test)]
mod tests {
    use super::*;

    fn merge(repairs: &str) -> String {
        let commands = Hint::from_runbook("etcdops resume k3f9\nor abandon the run: etcdops runs abandon k3f9");
        put_repairs_first(&Hint::from_runbook(repairs), &commands).split_next_step().step.to_string()
    }

    #[test]
    fn the_repairs_of_all_hosts_lead_up_to_one_resume() {
        let repairs = "Free space on a, then run: etcdops start a\nOn b: chown etcd /data\nThen run: etcdops start b";
        assert_eq!(merge(repairs), "Free space on a\nOn b: chown etcd /data\nthen run: etcdops resume k3f9");
        assert_eq!(merge("etcdops clean a\netcdops clean a"), "etcdops clean a\nthen run: etcdops resume k3f9");
    }

    #[test]
    fn commands_that_are_locked_out_or_repair_nothing_are_alternatives() {
        for repairs in ["etcdops start a", "etcdops health", "if a is gone: etcdops replace-member a", "or wait"] {
            assert_eq!(merge(repairs), "etcdops resume k3f9", "{repairs}");
        }
    }
}
