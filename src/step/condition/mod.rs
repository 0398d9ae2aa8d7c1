//! The trait of conditions: what must hold before a run, right before a change, or at the end of a wait.

pub mod kind;
pub(crate) mod progress;

use crate::cluster::model::Model;
use crate::op::{CallError, Observations};
use crate::step::Site;

pub use kind::{ConditionKind, HostParameter};
pub use progress::WaitProgress;

/// What was seen if the condition holds, and why not otherwise.
pub type Verdict = Result<String, Unmet>;

/// Why a condition does not hold.
#[derive(Clone, Debug, PartialEq)]
pub enum Unmet {
    /// The observations show that it does not hold; `hint`: what to do about it.
    No { saw: String, hint: Option<String> },
    /// The reason why it could not be found out.
    Unknown(String),
}

impl From<String> for Unmet {
    fn from(why: String) -> Self {
        Self::Unknown(why)
    }
}

impl From<&CallError> for Unmet {
    fn from(error: &CallError) -> Self {
        Self::Unknown(error.to_string())
    }
}

pub(crate) fn refuse(saw: impl Into<String>, hint: impl Into<String>) -> Verdict {
    Err(Unmet::No { saw: saw.into(), hint: Some(hint.into()) })
}

pub(crate) fn refuse_without_hint(saw: impl Into<String>) -> Verdict {
    Err(Unmet::No { saw: saw.into(), hint: None })
}

/// The named hosts, or the step's own.
pub(crate) fn hosts<'a>(named: &'a [String], site: &'a Site<'_>) -> Vec<&'a str> {
    if named.is_empty() {
        return vec![site.host_name()];
    }
    named.iter().map(String::as_str).collect()
}

/// The words for the parameters that are set.
pub(crate) fn words_of<'w>(parameters: &[(bool, &'w str)]) -> Vec<&'w str> {
    parameters.iter().filter(|(is_set, _)| *is_set).map(|(_, words)| *words).collect()
}

pub trait Condition: Send + Sync {
    /// For the plan: `etcd-2 is healthy and has caught up`.
    fn text(&self, site: &Site<'_>) -> String;
    /// It asks `seen` for all that it needs. `earlier`: the observations of the previous poll during a wait.
    fn judge(&self, site: &Site<'_>, seen: &Observations, earlier: Option<&Observations>) -> Verdict;
    /// Whether its failure is the reason for the plan's other refusals, which are then left out.
    fn causes_other_refusals(&self, _site: &Site<'_>, _seen: &Observations) -> bool {
        false
    }
    /// The number of consecutive polls that must hold during a wait.
    fn polls(&self) -> u32 {
        1
    }
    /// The progress, from the last poll. What it asks of `watched` is looked at less often. `None`: it reports none, and the step's time limit
    /// applies.
    fn progress(&self, _site: &Site<'_>, _seen: &Observations, _watched: &Observations) -> Option<WaitProgress> {
        None
    }
    /// The hosts on which etcd must run for the condition to hold. A wait ends when one of them fails.
    fn awaited_hosts(&self, _site: &Site<'_>, _model: &Model) -> Vec<String> {
        Vec::new()
    }
    /// The verdict from the plan's model; `None`: observations are needed.
    fn on_model(&self, _site: &Site<'_>, _model: &Model) -> Option<Verdict> {
        None
    }
    /// A host whose peer URL it needs and that is not known. The plan then reports only this cause.
    fn missing_peer_url(&self, _site: &Site<'_>) -> Option<String> {
        None
    }
    /// Whether `--accept` may override what was seen, if it may override this kind of condition at all. `seen`: empty before a look.
    fn may_accept(&self, _site: &Site<'_>, _seen: &Observations) -> bool {
        true
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::{Condition, Observations, Site, Verdict};
    use crate::op::{Look, Observation};
    use crate::step::membership::tests::answering;

    /// A condition with a list of answers, in the order in which it asks.
    pub(crate) trait WithAnswers: Condition {
        fn asks(&self, site: &Site<'_>) -> Vec<Look> {
            Observations::wanted(|seen| self.judge(site, seen, None))
        }

        fn judged(&self, site: &Site<'_>, answers: &[Observation]) -> Verdict {
            self.judge(site, &answering(self.asks(site), answers), None)
        }
    }

    impl<C: Condition> WithAnswers for C {}
}
