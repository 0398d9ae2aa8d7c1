//! `member_store`: the data of hosts notes no present member as removed. etcd 3.6 takes its member list from there.

use serde::{Deserialize, Serialize};

use super::newest::copy_on;
use super::{Condition, Verdict, refuse_without_hint};
use crate::action::Site;
use crate::action::upgrade_path::gates::why_wrong;
use crate::op::copy::CopySeen;
use crate::op::{Look, Observation};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberStore {
    /// The hosts.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
}

impl Condition for MemberStore {
    fn text(&self, _site: &Site<'_>) -> String {
        "the data notes no present member as removed: 3.6 would put it out".to_owned()
    }

    fn looks(&self, _site: &Site<'_>) -> Vec<Look> {
        self.on.iter().map(|host| copy_on(host)).collect()
    }

    fn judge(&self, _site: &Site<'_>, seen: &[Observation], _earlier: Option<&[Observation]>) -> Verdict {
        for (host, sight) in self.on.iter().zip(seen) {
            let copy = sight.read::<CopySeen>()?;
            if let Some(id) = copy.wrongly_removed.first() {
                return refuse_without_hint(format!("{host}: {}", why_wrong(*id)));
            }
        }
        Ok("none".to_owned())
    }
}
