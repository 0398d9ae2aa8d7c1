//! The condition `spares`.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::op::Observations;
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// There are enough hosts without a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Spares {
    /// Hosts without a member.
    pub free: Vec<String>,
    /// The number of hosts that are needed.
    pub needed: usize,
    /// The hex IDs of learners that have started but are unreachable. The check fails if there are any and a host is
    /// needed.
    #[serde(default)]
    pub silent: Vec<String>,
    /// The unreachable hosts of members that were added but never started.
    #[serde(default)]
    pub unreachable: Vec<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<Spares>("spares");

impl Condition for Spares {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        match self.needed {
            0 => "no new member is needed".to_owned(),
            1 => "a host is free for a new member".to_owned(),
            needed => format!("{needed} hosts are free for new members"),
        }
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        _observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        if let Some(learner) = self.silent.first()
            && self.needed > 0
        {
            return refuse(
                format!(
                    "{learner} is an unreachable learner. It cannot be promoted, and it blocks the addition of another learner"
                ),
                Hint::when(
                    etcdops("health") + " says why; when it is healthy, run this again; to continue without it",
                    etcdops("remove-member").arg(learner),
                ),
            );
        }

        if self.free.len() >= self.needed {
            return Ok(format!("spare hosts: {}", self.free.len()));
        }

        let saw = format!("new members needed: {}; spare hosts in the inventory: {}", self.needed, self.free.len());
        let another = "install etcd on another host, and add it under `hosts:` with its `peer_url`";
        if self.unreachable.is_empty() {
            return refuse(saw, Hint::repair(another));
        }
        let hosts = self.unreachable.join(", ");
        refuse(
            format!("{saw}; unreachable: {hosts}"),
            Hint::repair(format!("make {hosts} reachable again ("))
                + etcdops("config check")
                + format!("), or {another}"),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::Spares;
    use crate::step::condition::Unmet;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::with_context;

    #[test]
    fn unreachable_learner_is_refused_only_if_a_voter_is_missing() {
        let judged = |needed| {
            let condition = Spares {
                free: vec!["etcd-5".to_owned()],
                needed,
                silent: vec!["d4".to_owned()],
                unreachable: Vec::new(),
            };
            let mut verdict = None;
            with_context(|context| verdict = Some(condition.evaluate_with(context, &[])));
            verdict.unwrap()
        };
        assert!(judged(0).is_ok());
        let Err(Unmet::Failed { detail, hint: Some(hint) }) = judged(1) else { panic!("{:?}", judged(1)) };
        assert!(detail.contains("d4") && hint.to_string().contains("etcdops remove-member d4"), "{detail}: {hint}");
    }
}
