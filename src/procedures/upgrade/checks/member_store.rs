//! The condition `member_store`. etcd 3.6 takes its member list from the database.

use serde::{Deserialize, Serialize};

use crate::op::{self, Observations};
use crate::procedures::upgrade::steps::etcd_upgrade_path::gates::why_wrong;
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse_without_hint};

/// No current member is marked as removed in the hosts' data. etcd 3.6 would drop such a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberStore {
    /// The hosts.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<MemberStore>("member_store");

impl Condition for MemberStore {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        "no current member is marked as removed in the data (3.6 would expel it)".to_owned()
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        for (host, data_dir) in observations.query_hosts(&self.on, &op::ReadDataDir) {
            let data_dir = data_dir?;
            if let Some(id) = data_dir.wrongly_removed.first() {
                return refuse_without_hint(format!("{host}: {}", why_wrong(*id)));
            }
        }
        Ok("none".to_owned())
    }
}
