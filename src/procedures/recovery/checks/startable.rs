//! The condition `startable`. Some members may be fenced by an abandoned recovery.

use serde::{Deserialize, Serialize};

use crate::op::Observations;
use crate::procedures::recovery::assess::text::Explanation;
use crate::procedures::recovery::assess::{Assessment, History, StartedQuorum};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// Starting these hosts restores quorum, because enough voters have intact data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Startable {
    /// The hosts to consider.
    #[schemars(extend("x-host" = true))]
    pub hosts: Vec<String>,
    /// The latest revision at which the cluster was seen.
    #[serde(default)]
    pub seen: u64,
    /// The last seen cluster ID in hex.
    #[serde(default)]
    pub of_cluster: Option<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<Startable>("startable");

impl Condition for Startable {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        "enough voters have intact data to make a quorum".to_owned()
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let cluster_id = self.of_cluster.as_deref().and_then(|id| id.parse().ok());
        let history = History::summarized(cluster_id, self.seen);
        let assessment = Assessment::from_observations(context.cluster, observations, &self.hosts, history);

        match assessment.start().outcome {
            Ok(StartedQuorum { hosts, voters }) => {
                Ok(format!("{} of {voters} voters: {}", hosts.len(), hosts.join(", ")))
            }
            Err(obstacle) => {
                let Explanation { saw, hint } = obstacle.explain();
                refuse(saw, hint)
            }
        }
    }
}
