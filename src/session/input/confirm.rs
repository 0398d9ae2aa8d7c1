//! Confirmation prompts for commands that have no plan.

use crate::engine::run::confirmation::{ConfirmationError, OperatorAnswer, Prompter, Question, QuestionKind};
use crate::session::{Context, Exit, Failure};
use crate::ui::prompt::Prompt;

/// Asks for a yes or no, unless `yes` was given; see [`confirm`].
pub(crate) async fn confirm_yes_no(
    context: &Context,
    text: String,
    detail: Vec<String>,
    yes: bool,
    abort_note: &str,
) -> Result<(), Failure> {
    let kind = QuestionKind::YesNo;
    confirm(context, &Question { text, detail, kind }, yes, abort_note).await
}

/// Prompts unless `yes` is set. If the operator declines, the error includes `abort_note`, such as "nothing was
/// changed".
pub(crate) async fn confirm(
    context: &Context,
    question: &Question,
    yes: bool,
    abort_note: &str,
) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    match Prompt::new(&context.ui).ask(question).await {
        OperatorAnswer::Yes => Ok(()),
        OperatorAnswer::No | OperatorAnswer::TimedOut => {
            Err(Failure::new(Exit::Declined, format!("declined; {abort_note}")))
        }
        OperatorAnswer::NoTerminal => Err(no_terminal_error(abort_note)),
    }
}

/// The error for a confirmation that cannot be asked for.
pub(in crate::session) fn no_terminal_error(abort_note: &str) -> Failure {
    Failure::refused(ConfirmationError::NoTerminal.to_string())
        .cause(abort_note)
        .hint("to skip the confirmation, add --yes")
}
