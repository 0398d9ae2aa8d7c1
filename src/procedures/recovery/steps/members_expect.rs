//! The action `members.expect`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::humanize::format_count;
use crate::cluster::member::Member;
use crate::cluster::model::{Model, ModelMember};
use crate::op::Observations;
use crate::step::effects::ClusterEffect;
use crate::step::{Action, ActionKind, Effects, Probe, StepContext};

/// Sets the member list that later steps are planned with, for a cluster that cannot report it. All members count as
/// down. Each later change verifies the list against the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MembersExpect {
    /// The `members` output of `etcd.survey`.
    #[schemars(with = "Vec<Value>")]
    pub members: Vec<Member>,
    /// The cluster ID in hex.
    pub cluster: String,
    /// The etcd version of the members.
    #[serde(default)]
    pub version: String,
}

pub const KIND: ActionKind = ActionKind::new::<MembersExpect>("members.expect");

impl Action for MembersExpect {
    fn effects(&self) -> Effects {
        ClusterEffect::ExpectsMembers.into()
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!(
            "expect the {} of cluster {}",
            format_count(self.members.len() as u64, "member", "members"),
            self.cluster
        )
    }

    fn ignores_cluster_state(&self) -> bool {
        true
    }

    fn apply_to_model(&self, context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        if model.has_quorum() || model.is_quorum_unreachable() {
            return Err("the cluster has quorum, so its own member list counts".to_owned());
        }

        model.cluster_id = Some(self.cluster.parse().map_err(|_| format!("`{}` is not a cluster ID", self.cluster))?);
        let down = |member: &Member| ModelMember {
            id: Some(member.id),
            name: member.name.clone(),
            host: context.cluster.host_of_member(member).map(|host| host.name.clone()),
            peer_urls: member.peer_urls.clone(),
            client_urls: member.client_urls.clone(),
            learner: member.learner,
            up: false,
            version: self.version.parse().ok(),
        };

        model.members = self.members.iter().map(down).collect();
        model.waiting.clear();
        Ok(())
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, _observations: &Observations) -> Probe {
        Ok(json!({}))
    }
}
