//! The action `etcd.compact`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::etcd_defragment::{largest, rewrite_timeout};
use crate::cluster::observed::{MemberState, Observed};
use crate::op::{Call, CallError, CallTarget, EtcdOp, EtcdResponse, Observations, Reply};
use crate::step::effects::ClusterEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Probe, StepContext, membership, not_yet, observation};

/// Compacts the key history up to the current revision, and waits until its pages are free.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct EtcdCompact {
    /// The member to send the request to and wait for: host, name or hex ID. Default: the leader.
    pub member: Option<String>,
    /// The number of recent revisions to keep. etcd compacts to a revision only once, so use a smaller value for each
    /// further member.
    pub keep: u64,
}

pub const KIND: ActionKind = ActionKind::new::<EtcdCompact>("etcd.compact");

impl Action for EtcdCompact {
    fn effects(&self) -> Effects {
        ClusterEffect::Compacts.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("compact the key history")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        match &self.member {
            Some(member) => format!("compact the key history of {member}"),
            None => {
                "compact the key history (current values stay; watches on older revisions must start over)".to_owned()
            }
        }
    }

    fn needs_root_role(&self, observed: &Observed) -> bool {
        observed.restricts_maintenance()
    }

    fn required_members<'o>(&self, observed: &'o Observed) -> Vec<&'o MemberState> {
        self.member.iter().filter_map(|name| observation::find_member(observed, name).ok()?).collect()
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        not_yet(format!("the cluster is at revision {}", revision(observations)?))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let revision = revision(observations).ok()?.saturating_sub(self.keep).max(1);
        let observed = observations.cluster().ok()?;
        let mut call = membership::call_leader(context, observations, EtcdOp::Compact { revision })?;
        if let (Some(member), CallTarget::Etcd { endpoint, .. }) = (&self.member, &mut call.to) {
            let state = observation::find_member(observed, member).ok()??;
            // A learner rejects the request, and gets the compaction from the leader.
            if state.member.as_ref().is_none_or(|member| !member.learner) {
                endpoint.clone_from(&state.endpoint);
            }
        }
        let database = largest(observed);
        Some(Call { timeout: rewrite_timeout(context, database), ..call })
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        if self.keep > 0 {
            return Vec::new();
        }
        membership::manual_calls(context, EtcdOp::Compact { revision: 0 })
    }

    fn output_from_reply(&self, reply: &Reply) -> Option<Value> {
        matches!(reply, Reply::Etcd(EtcdResponse::Done)).then(|| json!({}))
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        membership::is_temporary(error)
    }
}

fn revision(observations: &Observations) -> Result<u64, String> {
    observations.cluster()?.highest_revision().ok_or_else(|| "no member reports its revision".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observed::MemberState;
    use crate::op::Observation;
    use crate::step::membership::tests::{ActionTestExt, member, observed, with_context};

    fn at_revision_300(number: u64) -> MemberState {
        MemberState { revision: Some(300), ..member(number, &format!("etcd-{number}"), false) }
    }

    #[test]
    fn each_member_is_given_a_later_revision() {
        let observations = [Observation::Cluster(Box::new(observed(vec![at_revision_300(1), at_revision_300(2)])))];
        with_context(|context| {
            let asked = |member: &str, keep| {
                let action = EtcdCompact { member: Some(member.to_owned()), keep };
                match action.call_with(context, &observations).unwrap().to {
                    CallTarget::Etcd { endpoint, op: EtcdOp::Compact { revision } } => (endpoint, revision),
                    other => panic!("{other:?}"),
                }
            };
            assert_eq!(asked("etcd-1", 1), ("http://etcd-1:2379".to_owned(), 299));
            assert_eq!(asked("2", 0), ("http://etcd-2:2379".to_owned(), 300));
            assert_eq!(asked("2", 999).1, 1);
        });
    }
}
