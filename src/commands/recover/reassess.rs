//! Replaces the hints of a recovery that has failed or was refused with advice for the present state.

use super::Restorer;
use super::survey::Survey;
use crate::base::hint::{Command, Hint};
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::planner::Choices;
use crate::session::act_options::ActOptions;
use crate::session::{Exit, Failure, signals};

pub(super) async fn advise(restorer: &Restorer<'_>, method: &Method, failure: Failure) -> Failure {
    let has_failed = matches!(failure.exit, Exit::Failed | Exit::InDoubt);
    // A backup or a salvage is the operator's own choice of data, and the refusal of a full recovery is the planner's.
    let is_method_refused = failure.exit == Exit::Refused && matches!(method, Method::Start | Method::Survivor(_));
    if !has_failed && !is_method_refused {
        return failure;
    }
    if signals::listen(&restorer.context.ui).is_abort_requested() {
        return failure;
    }

    let Ok(survey) = survey_again(restorer).await else { return failure };
    // The survey cannot tell which host has responded, so its advice would repeat the refused flags.
    if failure.is_dead_host_alive && survey.goal.dead == restorer.options.dead {
        return failure;
    }

    let choices = survey.planner(restorer).list_choices();
    if has_failed {
        advise_after_failed_run(failure, &choices)
    } else if survey.found.evidence.observed.quorum_verified {
        failure
    } else {
        advise_after_refusal(failure, &choices)
    }
}

/// Puts the new advice first, and keeps the hints of the run that still apply.
fn advise_after_failed_run(failure: Failure, choices: &Choices) -> Failure {
    let mut lines = Vec::from_iter(choices.better.clone());
    lines.push(
        describe_next(choices).unwrap_or_else(|| "plan again from the present state: etcdops recover".to_owned()),
    );

    for line in failure.hint.iter().flat_map(Hint::lines) {
        if !line.commands().any(is_superseded) {
            lines.push(line.to_string());
        }
    }
    failure.hint(lines.join("\n"))
}

/// Drops the hints that name a method which would be refused too, and adds the recommendation.
fn advise_after_refusal(failure: Failure, choices: &Choices) -> Failure {
    let Some(next) = describe_next(choices) else { return failure };

    let is_refused = |line: &str| choices.all.iter().any(|choice| choice.refused.is_some() && choice.command == line);
    let mut lines: Vec<String> = failure.hint.iter().flat_map(Hint::lines).map(|line| line.to_string()).collect();
    lines.retain(|line| !is_refused(line));
    lines.push(next);
    failure.hint(lines.join("\n"))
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

/// The recommended command, or else the full recovery with the decision that it needs.
fn describe_next(choices: &Choices) -> Option<String> {
    if let Some(choice) = choices.preferred() {
        return Some(format!("recommended now: {}", choice.command));
    }
    choices.full.as_ref().map(|full| format!("to recover with what is left: {}", full.command))
}
