//! The condition `repairable`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::hint::etcdops;
use crate::cluster::observed::{LastKnownState, MemberHealth, MemberState};
use crate::op::Observations;
use crate::procedures::recovery::steps::recovery_own_writes::RecoveryOwnWrites;
use crate::procedures::repair::examination::{Examination, examine};
use crate::procedures::repair::members::{Breakage, DownMember, Earlier, Reason};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict};

/// A member may be repaired without an operator: the cluster has quorum and all the member's writes, the member is broken
/// and not stopped on purpose, no other run is unfinished, and automatic repair has not stopped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Repairable {
    /// The member's hex ID.
    pub member: String,
    /// The host on which the member or its replacement will run.
    #[schemars(extend("x-host" = true))]
    pub host: String,
    /// The member's host must be unreachable. Otherwise it must be reachable.
    #[serde(default)]
    pub unreachable: bool,
    /// The member's progress when it was found broken. If set, the member must have made none since.
    #[serde(default)]
    pub progress: String,
    /// The ID of a run of `stop` after which the member has served again.
    #[serde(default)]
    pub ended_stop: String,
    /// The condition also holds if the member has recovered.
    #[serde(default)]
    pub or_healthy: bool,
    /// The last known state of the cluster.
    #[schemars(with = "Value", extend("x-supplied" = "cluster.known"))]
    pub known: LastKnownState,
}

pub const KIND: ConditionKind = ConditionKind::new::<Repairable>("repairable");

impl Condition for Repairable {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("{} may be repaired without an operator", self.member)
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations, _: Option<&Observations>) -> Verdict {
        let row = self.member.parse().ok().and_then(|id| observations.cluster().ok()?.by_id(id));
        if self.or_healthy && row.is_some_and(|row| row.standing == MemberHealth::Healthy) {
            return Ok("the member has recovered".to_owned());
        }

        let earlier = row.map_or_default(|row| self.recall(row));
        let examination = examine(context.cluster, Some(context.run), &earlier, observations)
            .map_err(|obstacle| to_refusal(obstacle.explain(&context.cluster.name)))?;
        let member = self.find_broken_member(&examination).map_err(to_refusal)?;

        for host in [&member.name, &self.host] {
            let comparison = RecoveryOwnWrites { on: host.clone(), assume: false, known: self.known.clone() };
            if comparison.may_exist(context, observations)? {
                return Err(to_refusal(Reason::without_proof(host)));
            }
        }
        Ok(format!("{} is broken, and the cluster has all its writes", member.name))
    }

    fn causes_other_refusals(&self, _context: &StepContext<'_>, _observations: &Observations) -> bool {
        true
    }
}

impl Repairable {
    /// What the pass knew about this member when it made the plan.
    fn recall(&self, row: &MemberState) -> Earlier {
        let mut earlier = Earlier::default();
        if let Some(id) = row.id() {
            earlier.traffic.insert(id, self.progress.clone());
        }
        if let (Some(host), Ok(run)) = (&row.host, self.ended_stop.parse()) {
            earlier.ended_stops.insert(host.clone(), run);
        }
        earlier
    }

    fn find_broken_member<'e>(&self, examination: &'e Examination) -> Result<&'e DownMember, Reason> {
        if let Some(stop) = examination.history.find_stop() {
            return Err(stop.explain());
        }
        if let Some(reason) = examination.history.explain_unfinished_run() {
            return Err(reason);
        }

        let changed = |text: String| Reason::new(text, etcdops("health"));
        let Some(member) = examination.down.iter().find(|member| member.id.to_string() == self.member) else {
            return Err(changed("The member no longer needs a repair.".to_owned()));
        };
        let broken = member.state.as_ref().map_err(|exemption| exemption.explain(&member.name))?;

        // The policy and the remedy both depend on whether the host responds.
        let has_same_reach = (broken.kind == Breakage::Unreachable) == self.unreachable;
        let has_same_progress = self.progress.is_empty() || broken.progress == self.progress;
        if !has_same_reach || !has_same_progress {
            return Err(changed(format!("The state of {} has changed since it was found broken.", member.name)));
        }
        Ok(member)
    }
}

fn to_refusal(Reason { text, hint }: Reason) -> Unmet {
    Unmet::Failed { detail: text.trim_end_matches('.').to_owned(), hint: Some(hint) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Id;
    use crate::cluster::runs::summary::RunOutcome;
    use crate::procedures::repair::history::tests::{history, repair};
    use crate::procedures::repair::members::Exemption;
    use crate::procedures::repair::members::tests::broken;

    fn refusal(down: Vec<DownMember>) -> Option<String> {
        refusal_after(&Examination { down, ..Examination::default() })
    }

    fn refusal_after(examination: &Examination) -> Option<String> {
        let condition = Repairable { member: Id(3).to_string(), progress: "wal 7".to_owned(), ..Repairable::default() };
        condition.find_broken_member(examination).err().map(|reason| reason.text)
    }

    #[test]
    fn the_member_must_be_broken_as_it_was_found() {
        let stopped = DownMember { state: Err(Exemption::Stopped), ..broken(Breakage::Crashed, "wal 7") };

        assert_eq!(refusal(vec![broken(Breakage::Crashed, "wal 7")]), None);
        assert!(refusal(Vec::new()).unwrap().contains("no longer needs"));
        assert!(refusal(vec![stopped]).unwrap().contains("was stopped"));
        assert!(refusal(vec![broken(Breakage::Crashed, "wal 8")]).unwrap().contains("has changed"));
        assert!(refusal(vec![broken(Breakage::Unreachable, "wal 7")]).unwrap().contains("has changed"));
    }

    #[test]
    fn a_repair_by_another_bastion_since_the_decision_is_noticed() {
        let after = |outcome| {
            let down = vec![broken(Breakage::Crashed, "wal 7")];
            refusal_after(&Examination { down, history: history(&[repair(1, "etcd-3", outcome)]), serving: Vec::new() })
        };
        assert!(after(Some(RunOutcome::Failed)).unwrap().contains("has stopped"));
        assert!(after(None).unwrap().contains("has not finished"));
    }
}
