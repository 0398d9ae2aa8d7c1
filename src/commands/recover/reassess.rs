//! Replaces the hints of a recovery that has failed or was refused with advice for the present state.

use super::Restorer;
use super::survey::Survey;
use crate::base::hint::{Command, Hint, etcdops};
use crate::engine::run::interrupt::Interrupt;
use crate::procedures::recovery::assess::text::plan_again_hint;
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::planner::{Choice, Choices};
use crate::session::bastion::signals;
use crate::session::input::act_options::ActOptions;
use crate::session::{Exit, Failure};

pub(super) async fn advise(restorer: &Restorer<'_>, method: &Method, failure: Failure) -> Failure {
    let has_failed = matches!(failure.exit, Exit::Failed | Exit::InDoubt);
    // A backup or a salvage is the operator's own choice of data, and the refusal of a full recovery is the planner's.
    let is_method_refused = failure.exit == Exit::Refused && matches!(method, Method::Start | Method::Survivor(_));
    if !has_failed && !is_method_refused {
        return failure;
    }
    // The operator does not want to wait, or wants to revert the run.
    if signals::find_interrupt().is_some_and(Interrupt::is_stop_requested) {
        return failure;
    }

    let Ok(survey) = survey_again(restorer).await else { return failure };
    // The survey cannot tell which host has responded, so its advice would repeat the refused flags.
    if failure.findings.is_dead_host_alive && survey.goal.dead == restorer.options.dead {
        return failure;
    }

    let choices = survey.planner(restorer).list_choices();
    // If the refused method is still the best one, the next step is the repair that its refusal names.
    let is_still_preferred = choices.preferred().is_some_and(|choice| choice.method == *method);
    if has_failed {
        advise_after_failed_run(failure, &choices)
    } else if is_still_preferred || survey.found.evidence.observed.quorum_verified {
        failure
    } else {
        advise_after_refusal(failure, &choices)
    }
}

/// Puts the new advice first, and keeps the hints of the run that still apply.
fn advise_after_failed_run(failure: Failure, choices: &Choices) -> Failure {
    let own = failure.hint.iter().flat_map(Hint::lines).filter(|line| !line.commands().any(is_superseded));
    let own: Hint = own.collect();
    let repairs = choices.better.clone().unwrap_or_default();

    let advice = match choices.preferred() {
        Some(choice) => repairs.line(describe_recommendation(choice)),
        None if repairs.is_empty() => list_repairs(&own).line(plan_again_hint()).line(describe_last_resort(choices)),
        None if repairs.commands().next().is_some() => repairs.line(describe_last_resort(choices)),
        None => repairs
            .line(Hint::after("then plan again from the present state", etcdops("recover")))
            .line(describe_last_resort(choices)),
    };
    let alternatives = own.lines().filter(|line| advice.lines().all(|known| known != *line));
    failure.hint(alternatives.fold(advice.clone(), Hint::or))
}

/// The lines that the operator follows by hand.
fn list_repairs(hint: &Hint) -> Hint {
    hint.split_next_step().step.lines().filter(|line| line.commands().next().is_none()).collect()
}

/// Drops the hints that name a method which would be refused too, and puts the recommendation first.
fn advise_after_refusal(failure: Failure, choices: &Choices) -> Failure {
    if choices.preferred().is_none() && choices.full.is_none() {
        return failure;
    }

    let is_refused = |line: &Hint| {
        choices.all.iter().any(|choice| choice.refused.is_some() && line.first_step() == Some(&choice.command))
    };
    let own = failure.hint.iter().flat_map(Hint::lines).filter(|line| !is_refused(line));

    let advice = match choices.preferred() {
        Some(choice) => describe_recommendation(choice).or(own.collect::<Hint>()),
        None => own.collect::<Hint>().line(describe_last_resort(choices)),
    };
    failure.hint(advice)
}

/// The new advice takes the failed run over, and names a method.
fn is_superseded(command: &Command) -> bool {
    command.starts_with(&["runs", "abandon"]) || command.name_and_args() == ["recover"]
}

/// A host that has come back no longer counts as dead.
async fn survey_again(restorer: &Restorer<'_>) -> Result<Survey, Failure> {
    let declared = &restorer.options.dead;
    // Hosts that are declared dead are examined too, because a stopped etcd does not show that its host is back.
    let survey = Survey::take_quietly(restorer, &[]).await?;

    let responds = |host: &str| {
        let row = survey.found.evidence.observed.on_host(host);
        survey.found.services.contains_key(host) || row.is_some_and(|row| row.revision.is_some())
    };
    let dead: Vec<String> = declared.iter().filter(|host| !responds(host)).cloned().collect();
    if dead == *declared {
        return Ok(survey);
    }

    let options = &ActOptions { dead, ..restorer.options.clone() };
    Box::pin(Survey::take_quietly(&Restorer { options, ..*restorer }, &options.dead)).await
}

fn describe_recommendation(choice: &Choice) -> Hint {
    Hint::when("recommended now", choice.command.clone())
}

/// The full recovery with the decision that it needs.
fn describe_last_resort(choices: &Choices) -> Hint {
    let describe = |full: &Choice| Hint::default().or(Hint::when("recover with what is left", full.command.clone()));
    choices.full.as_ref().map_or_default(describe)
}
