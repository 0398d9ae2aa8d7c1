//! The condition `authentication`. A restore brings back the state of authentication that its backup has.

use serde::{Deserialize, Serialize};

use crate::op::Observations;
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse_without_hint};

/// The restore does not disable authentication.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Authentication {
    /// The output `lost_authentication` of the restore's fact.
    #[serde(default)]
    pub lost: Option<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<Authentication>("authentication").overridable();

impl Condition for Authentication {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        "the restore does not disable authentication".to_owned()
    }

    fn evaluate(&self, _context: &StepContext<'_>, _now: &Observations, _earlier: Option<&Observations>) -> Verdict {
        let Some(evidence) = &self.lost else { return Ok("nothing shows that it does".to_owned()) };
        refuse_without_hint(format!(
            "authentication is disabled in the backup, but {evidence}. Any client that can connect would have full access"
        ))
    }
}
