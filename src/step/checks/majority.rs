//! The condition `majority`.

use serde::{Deserialize, Serialize};

use crate::op::Observations;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, refuse};
use crate::step::majority::Majority;
use crate::step::{Deferred, StepContext, observation};

/// A member has the same hash as the majority of the voters. Checked only during a CORRUPT alarm, after hashes have
/// differed, and after a data loss.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InMajority {
    /// The voter: hex ID, name or host. Default: the leader, which sends its data to new members.
    #[serde(default)]
    pub includes: Option<Deferred<String>>,
}

pub const KIND: ConditionKind = ConditionKind::new::<InMajority>("majority");

impl Condition for InMajority {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        let member =
            self.includes.as_ref().map_or_else(|| "the leader".to_owned(), |member| member.describe_as("member"));
        format!("{member} holds the majority's data, if the data is in doubt")
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let observed = observations.cluster()?;
        let Some(majority) = Majority::from_observations(observations) else {
            return Ok("the data is not in doubt".to_owned());
        };
        let checked = match self.includes.as_ref().map(Deferred::known_text) {
            None => majority.check_leader(observed.leader),
            Some(word) => {
                let member =
                    observation::member_to_change(observed, word).map_err(|ambiguous| ambiguous.to_string())?;
                let member = member.ok_or_else(|| Unmet::Unknown(format!("{word} is not in the member list")))?;
                majority.check_member(member.id)
            }
        };
        match checked {
            Ok(()) => Ok(majority.summary()),
            Err(risk) => refuse(risk.reason, risk.hint),
        }
    }
}
