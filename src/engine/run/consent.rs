//! Consent: a value that exists only after the operator has answered all questions, or has given `--yes`. It is bound to the hash of one plan.

use futures_util::future::BoxFuture;

use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use crate::step::Risk;
use crate::step::actions::messages::Confirm;

use super::state::State;

/// Proof that the operator has agreed to this plan. Only this module can make it, and it borrows the plan, which cannot change meanwhile.
#[derive(Clone, Debug)]
pub struct Consent<'p> {
    plan: &'p Plan,
    hash: String,
    how: String,
}

impl<'p> Consent<'p> {
    pub fn plan(&self) -> &'p Plan {
        self.plan
    }

    pub fn hash(&self) -> &str {
        &self.hash
    }

    /// `asked`, `--yes`, or that there was nothing to ask.
    pub fn how(&self) -> &str {
        &self.how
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
    /// This must be typed.
    Typed(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperatorAnswer {
    Yes,
    No,
    /// Ten minutes passed.
    Unanswered,
    /// There is no terminal to ask on.
    NoTerminal,
}

/// Asks the operator.
pub trait Ask: Sync {
    fn ask<'a>(&'a self, question: &'a Question) -> BoxFuture<'a, OperatorAnswer>;
}

/// The reason why there is no consent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoConsent {
    #[error("declined at: {0}")]
    Declined(String),
    #[error("no answer within ten minutes to: {0}")]
    Unanswered(String),
    #[error("this needs confirmation, and there is no terminal to ask on")]
    NoTerminal,
}

/// All questions for the rest of a plan, in order: the plan, each destroy step, and the cluster's name if quorum or data is at stake.
pub fn questions(plan: &Plan, state: &State) -> Vec<Question> {
    let open: Vec<_> = plan.steps.iter().filter(|step| !state.is_done(&step.path)).collect();
    if open.iter().all(|step| step.risk == Risk::Look) {
        return Vec::new();
    }
    let mut found = vec![Question {
        text: format!("Carry out this plan on cluster {}?", plan.cluster.name),
        detail: Vec::new(),
        kind: QuestionKind::Plan,
    }];
    for step in &open {
        found.extend(step.calls.iter().filter_map(confirm));
        if step.risk == Risk::Destroy {
            let hosts: Vec<&str> = step.calls.iter().filter_map(|call| call.host.as_deref()).collect();
            let place = if hosts.is_empty() { String::new() } else { format!(" on {}", hosts.join(", ")) };
            let first = step.calls.first().map(|call| &call.describe);
            let what = step.title.as_ref().or(first).unwrap_or(&step.path);
            let detail = step.calls.iter().filter_map(|call| call.loses.clone()).collect();
            found.push(Question { text: format!("{what}{place}?"), detail, kind: QuestionKind::YesNo });
        }
    }
    found.extend(quorum_question(plan, &open));
    found
}

/// The question of a `confirm` action.
fn confirm(call: &PlannedCall) -> Option<Question> {
    if call.action.name != "confirm" {
        return None;
    }
    let confirm: Confirm = serde_json::from_value(call.action.with.clone()).ok()?;
    Some(Question {
        text: confirm.text(),
        detail: Vec::new(),
        kind: confirm.typed.map_or(QuestionKind::YesNo, QuestionKind::Typed),
    })
}

/// The question about risks to quorum or data, whose answer must be typed. If the outage of a single voter is the only risk, yes is enough.
fn quorum_question(plan: &Plan, open: &[&PlannedStep]) -> Option<Question> {
    let mut detail: Vec<String> =
        open.iter().filter_map(|step| Some(format!("{}: {}", step.path, step.outage.as_ref()?))).collect();
    let outages = detail.len();
    detail.extend(weaker_at_end(plan));
    detail.extend(
        plan.requires
            .iter()
            .filter(|check| check.accepted)
            .map(|check| format!("accepted although it does not hold: {}; found: {}", check.text, check.saw)),
    );
    detail.extend(plan.dead.iter().map(|host| format!("{host} is taken for dead on your word")));
    if detail.is_empty() {
        return None;
    }
    let name = &plan.cluster.name;
    if detail.len() == outages && plan.baseline.model.voter_count() == 1 {
        let text = format!("{name} has a single voter and does not serve meanwhile. Continue?");
        return Some(Question { text, detail, kind: QuestionKind::YesNo });
    }
    let text = format!("Quorum or data of {name} is at stake. Type the cluster's name to agree");
    Some(Question { text, detail, kind: QuestionKind::Typed(name.clone()) })
}

/// The plan changes the number of voters to an even one, or it leaves several of which none may fail, and this was not so before.
fn weaker_at_end(plan: &Plan) -> Option<String> {
    let end = plan.steps.iter().rev().find_map(|step| step.model_after.as_ref())?;
    let begin = &plan.baseline.model;
    let voters = end.voter_count();
    let changed = voters != begin.voter_count();
    if changed && voters.is_multiple_of(2) {
        return Some(format!(
            "it ends with {voters} voters, which tolerate no more failures than {} would ({})",
            voters.saturating_sub(1),
            end.strip()
        ));
    }
    let bare = voters > 1 && end.tolerates() == Some(0);
    let ours = changed || begin.tolerates().is_some_and(|count| count > 0);
    (bare && ours).then(|| format!("it ends with no voter to spare ({})", end.strip()))
}

/// Asks all questions; `yes`: none, because `--yes` answers them.
///
/// # Errors
/// The question that was not agreed to.
pub async fn obtain<'p>(plan: &'p Plan, state: &State, ask: &dyn Ask, yes: bool) -> Result<Consent<'p>, NoConsent> {
    let questions = questions(plan, state);
    let how = match (questions.is_empty(), yes) {
        (true, _) => "nothing is changed",
        (false, true) => "--yes",
        (false, false) => "asked",
    };
    if !yes {
        for question in questions {
            match ask.ask(&question).await {
                OperatorAnswer::Yes => {}
                OperatorAnswer::No => return Err(NoConsent::Declined(question.text)),
                OperatorAnswer::Unanswered => return Err(NoConsent::Unanswered(question.text)),
                OperatorAnswer::NoTerminal => return Err(NoConsent::NoTerminal),
            }
        }
    }
    Ok(Consent { plan, hash: plan.hash(), how: how.to_owned() })
}
