//! The action `members.compare`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::op::Observations;
use crate::step::majority::Majority;
use crate::step::{Action, ActionKind, Effects, Output, Probe, Risk, SUMMARY_KEY, StepContext, observation};

/// Compares the voters' hashes during a CORRUPT alarm, after hashes have differed, and after a data loss. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MembersCompare {
    /// The member (host, name or hex ID) that `agreement` describes.
    #[serde(default)]
    pub member: Option<String>,
}

pub const KIND: ActionKind = ActionKind::new::<MembersCompare>("members.compare").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::bool("alarm", "A CORRUPT alarm is active, or the voters are not verified to agree."),
    Output::list("outsiders", "The IDs of the voters that diverged from the majority or were not compared."),
    Output::text("agreement", "`majority`, `minority`, `unknown`, or `disputed` after a loss; none without `alarm`."),
    Output::SUMMARY,
];

impl Action for MembersCompare {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "compare the members' hashes if their data is in doubt".to_owned()
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let observed = observations.cluster()?;
        let Some(majority) = Majority::from_observations(observations) else {
            return Ok(
                json!({ "alarm": false, "outsiders": [], "agreement": null, SUMMARY_KEY: "The data is not in doubt" }),
            );
        };
        let row = self.member.as_ref().map(|word| observation::find_member(observed, word)).transpose()?.flatten();
        let agreement = row.and_then(|row| row.member.as_ref()).map(|member| majority.manifest_agreement(member.id));
        Ok(
            json!({ "alarm": true, "outsiders": majority.outsiders(), "agreement": agreement, SUMMARY_KEY: majority.summary() }),
        )
    }
}
