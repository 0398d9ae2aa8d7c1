//! Obtains the acknowledgment of a manual step. Only `--acknowledge` or a typed answer gives it, and never `--yes`.

use std::time::Duration;

use crate::base::hint::etcdops;
use crate::engine::run::confirmation::{OperatorAnswer, Prompter, Question, QuestionKind};
use crate::engine::run::pause::Pause;
use crate::engine::run::store::StoredRun;
use crate::session::act::closing::failure_from_ending;
use crate::session::bastion::signals;
use crate::session::{Context, Failure};
use crate::ui::prompt::Prompt;

/// After this time the process ends, and the run stays paused.
const ANSWER_TIMEOUT: Duration = Duration::from_hours(24);

/// Returns the path of the acknowledged step.
pub(super) async fn acknowledge_if_paused(
    context: &Context,
    stored: &StoredRun,
    named: Option<&str>,
) -> Result<Option<String>, Failure> {
    let pause = Pause::find(&stored.plan, &stored.state, context.now());
    let run = &stored.id;
    match (pause, named) {
        (None, None) => Ok(None),
        (Some(pause), Some(named)) if pause.step == named => Ok(Some(pause.step)),
        (Some(pause), None) if is_confirmed_at_prompt(context, &pause).await => Ok(Some(pause.step)),
        (Some(pause), None) => Err(failure_from_ending(pause.to_result(&stored.plan), None)),
        // A script that repeats its command must not acknowledge the next pause by accident.
        (Some(pause), Some(named)) => {
            let failure = failure_from_ending(pause.to_result(&stored.plan), None);
            Err(Failure::refused(format!("cannot acknowledge {named}: run {run} waits at {}", pause.step))
                .cause(pause.instruction)
                .cause("nothing was changed")
                .maybe_hint(failure.hint))
        }
        (None, Some(named)) => {
            Err(Failure::refused(format!("cannot acknowledge {named}: run {run} does not wait at a manual step"))
                .cause("nothing was changed")
                .hint(etcdops("resume").arg(run.as_str())))
        }
    }
}

async fn is_confirmed_at_prompt(context: &Context, pause: &Pause) -> bool {
    let question = Question {
        text: format!("Manual step: {}", pause.instruction),
        detail: pause.holds.clone(),
        kind: QuestionKind::Typed("done".to_owned()),
    };
    let mut prompt = Prompt::new(&context.ui);
    prompt.timeout = ANSWER_TIMEOUT;

    // The handlers of a run only note a signal, so nothing else would end the wait after a hangup.
    tokio::select! {
        answer = prompt.ask(&question) => answer == OperatorAnswer::Yes,
        () = signals::wait_for_shutdown() => false,
    }
}
