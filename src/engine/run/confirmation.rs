//! Asks the operator to confirm a plan. A confirmation is valid only for the plan with the same hash.

use futures_util::future::BoxFuture;

use crate::engine::plan::impact::{DataLoss, PendingStep};
use crate::engine::plan::types::{Plan, PlannedCall};
use crate::engine::runbook::types::Allow;
use crate::step::Risk;
use crate::step::effects::Message;

use super::state::State;

/// Shows that the operator confirmed this plan. Only this module can create it, and the borrow keeps the plan from
/// changing.
#[derive(Clone, Debug)]
pub struct Confirmation<'p> {
    plan: &'p Plan,
    hash: String,
    how: String,
    acknowledged: Option<String>,
    skips_hooks: bool,
}

impl<'p> Confirmation<'p> {
    pub fn plan(&self) -> &'p Plan {
        self.plan
    }

    pub fn hash(&self) -> &str {
        &self.hash
    }

    /// How the plan was confirmed: `asked`, `--yes` or `nothing is changed`.
    pub fn how(&self) -> &str {
        &self.how
    }

    /// Adds the operator's statement that the manual step with this path is done.
    #[must_use]
    pub fn acknowledging(self, step: Option<String>) -> Self {
        Self { acknowledged: step, ..self }
    }

    /// Adds the operator's decision to run the plan without its hooks.
    #[must_use]
    pub fn without_hooks(self) -> Self {
        Self { skips_hooks: true, ..self }
    }

    pub(super) fn skips_hooks(&self) -> bool {
        self.skips_hooks
    }

    pub(super) fn acknowledged(&self) -> Option<&str> {
        self.acknowledged.as_deref()
    }
}

/// A question that is asked before the first change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// Names the hosts; it is never truncated.
    pub text: String,
    /// The losses, one line each.
    pub detail: Vec<String>,
    pub kind: QuestionKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuestionKind {
    YesNo,
    /// Yes or no to the whole plan, which can be shown in full.
    Plan,
    /// Like `Plan`, but the operator must type this cluster name.
    TypedPlan(String),
    /// The operator must type this text.
    Typed(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperatorAnswer {
    Yes,
    No,
    /// There was no answer within ten minutes.
    TimedOut,
    /// Standard input is not a terminal.
    NoTerminal,
}

/// Asks the operator.
pub trait Prompter: Sync {
    fn ask<'a>(&'a self, question: &'a Question) -> BoxFuture<'a, OperatorAnswer>;
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfirmationError {
    #[error("declined at: {0}")]
    Declined(String),
    #[error("no answer within ten minutes to: {0}")]
    TimedOut(String),
    #[error("cannot prompt for confirmation: stdin is not a terminal")]
    NoTerminal,
}

/// The questions for the rest of a plan: one for the plan itself, and then those of its `confirm` steps.
pub fn list_questions(plan: &Plan, state: &State) -> Vec<Question> {
    let pending = plan.pending_steps(|path| state.is_done(path));
    if pending.iter().all(|(_, step)| step.risk == Risk::ReadOnly) && plan.hooks.is_empty() {
        return Vec::new();
    }

    let (text, kind) = if needs_cluster_name(plan, &pending) {
        ("Type the cluster name to proceed", QuestionKind::TypedPlan(plan.cluster.name.clone()))
    } else if plan.only_adds_backup() {
        return Vec::new();
    } else {
        ("Proceed?", QuestionKind::Plan)
    };

    let mut questions = vec![Question { text: text.to_owned(), detail: Vec::new(), kind }];
    questions.extend(pending.iter().flat_map(|(_, step)| &step.calls).filter_map(parse_confirm_step));
    questions
}

/// Whether the plan loses writes, causes an outage, or relies on `--dead` or `--accept`.
fn needs_cluster_name(plan: &Plan, pending: &[PendingStep<'_>]) -> bool {
    let loses_writes = matches!(plan.data_loss(pending), DataLoss::Lost(_));
    let causes_outage = pending.iter().any(|(_, step)| step.outage.is_some());
    // The model predicts no outage if no member responds, for example to a wrong password.
    let may_cause_outage =
        plan.summary.downtime.is_some() && pending.iter().any(|(_, step)| step.allow.contains(&Allow::QuorumLoss));
    let overrides_check = !plan.accepted.is_empty() || plan.requires.iter().any(|check| check.accepted);

    loses_writes || causes_outage || may_cause_outage || overrides_check || !plan.dead.is_empty()
}

/// The question of a `confirm` action.
fn parse_confirm_step(call: &PlannedCall) -> Option<Question> {
    let Some(Message::Question { text, typed }) = call.effects().message.clone() else { return None };
    Some(Question { text, detail: Vec::new(), kind: typed.map_or(QuestionKind::YesNo, QuestionKind::Typed) })
}

/// Asks all questions, unless `yes` is set.
///
/// # Errors
/// Fails if the operator declines, does not answer, or cannot be prompted.
pub async fn confirm_plan<'p>(
    plan: &'p Plan,
    state: &State,
    ask: &dyn Prompter,
    yes: bool,
) -> Result<Confirmation<'p>, ConfirmationError> {
    let questions = list_questions(plan, state);
    let how = if yes && (!questions.is_empty() || plan.only_adds_backup()) {
        "--yes"
    } else if questions.is_empty() {
        "nothing is changed"
    } else {
        "asked"
    };

    if !yes {
        for question in questions {
            match ask.ask(&question).await {
                OperatorAnswer::Yes => {}
                OperatorAnswer::No => return Err(ConfirmationError::Declined(question.text)),
                OperatorAnswer::TimedOut => return Err(ConfirmationError::TimedOut(question.text)),
                OperatorAnswer::NoTerminal => return Err(ConfirmationError::NoTerminal),
            }
        }
    }

    Ok(Confirmation { plan, hash: plan.hash(), how: how.to_owned(), acknowledged: None, skips_hooks: false })
}
