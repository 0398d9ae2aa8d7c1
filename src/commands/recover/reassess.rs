//! Replaces the hints of a recovery that has failed or was refused with advice for the present state.

use super::Restorer;
use super::survey::Survey;
use crate::base::hint::{Command, Hint};
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::planner::Choices;
use crate::session::act_options::ActOptions;
use crate::session::{Exit, Failure};

pub(super) async fn advise(restorer: &Restorer<'_>, method: &Method, failure: Failure) -> Failure {
    let has_failed = matches!(failure.exit, Exit::Failed | Exit::InDoubt);
    // A backup or a salvage is the operator's own choice of data, and the refusal of a full recovery is the planner's.
    let is_unfit = failure.exit == Exit::Refused && matches!(method, Method::Start | Method::Survivor(_));
    if !has_failed && !is_unfit || crate::session::signals::listen(&restorer.context.ui).is_abort_requested() {
        return failure;
    }
    let Ok(survey) = survey_again(restorer).await else { return failure };
    // The survey cannot tell which host has responded, so its advice would repeat the refused flags.
    if failure.is_dead_host_alive && survey.goal.dead == restorer.options.dead {
        return failure;
    }

    let choices = survey.planner(restorer).list_choices();
    let own: Vec<Hint> = failure.hint.iter().flat_map(Hint::lines).collect();
    let lines: Vec<String> = if has_failed {
        let own = own.iter().filter(|line| !line.commands().any(is_superseded)).map(Hint::to_string);
        let next =
            describe_next(&choices).unwrap_or_else(|| "plan again from the present state: etcdops recover".to_owned());
        choices.better.clone().into_iter().chain([next]).chain(own).collect()
    } else {
        let refused: Vec<&str> = choices
            .all
            .iter()
            .filter(|choice| choice.refused.is_some())
            .map(|choice| choice.command.as_str())
            .collect();
        let Some(next) = describe_next(&choices).filter(|_| !survey.found.evidence.observed.quorum_verified) else {
            return failure;
        };
        own.iter().map(Hint::to_string).filter(|line| !refused.contains(&line.as_str())).chain([next]).collect()
    };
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
