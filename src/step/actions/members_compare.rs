//! The action `members.compare`.

use serde::{Deserialize, Serialize};

use crate::etcd_files::Agreement;
use crate::op::Observations;
use crate::step::majority::Majority;
use crate::step::{ActionKind, Fact, NotDone, StepContext, observation};

/// Compares the voters' hashes during a CORRUPT alarm, after hashes have differed, and after a data loss. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MembersCompare {
    /// The member (host, name or hex ID) that `agreement` describes.
    #[serde(default)]
    pub member: Option<String>,
}

pub const KIND: ActionKind = ActionKind::fact::<MembersCompare>("members.compare");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct Comparison {
    /// `majority`, `minority`, `unknown`, or `disputed` after a loss. None if the data is not in doubt.
    #[schemars(with = "Option<String>")]
    agreement: Option<Agreement>,
    /// A summary for the operator.
    says: String,
}

impl Fact for MembersCompare {
    type Output = Comparison;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "compare the members' hashes if their data is in doubt".to_owned()
    }

    fn evaluate(&self, _context: &StepContext<'_>, observations: &Observations) -> Result<Comparison, NotDone> {
        let observed = observations.cluster()?;
        let Some(majority) = Majority::from_observations(observations) else {
            return Ok(Comparison { agreement: None, says: "The data is not in doubt".to_owned() });
        };

        let row = self.member.as_ref().map(|word| observation::find_member(observed, word)).transpose()?.flatten();
        let agreement = row.and_then(|row| row.member.as_ref()).map(|member| majority.manifest_agreement(member.id));
        Ok(Comparison { agreement, says: majority.summary() })
    }
}
