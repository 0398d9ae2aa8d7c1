//! The action `recovery.start`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::remains::history;
use crate::cluster::observed::{LastKnownState, Observed};
use crate::op::Observations;
use crate::procedures::recovery::assess::Assessment;
use crate::step::explain::is_hung;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Finds the hosts on which etcd can start without data loss. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryStart {
    /// The hosts to check.
    #[schemars(extend("x-host" = true))]
    pub among: Vec<String>,
    /// The last known state of the cluster: `cluster.known`.
    #[serde(default)]
    #[schemars(with = "Value")]
    pub known: LastKnownState,
}

pub const KIND: ActionKind = ActionKind::fact::<RecoveryStart>("recovery.start");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct StartRoles {
    /// The hosts with intact data.
    started: Vec<String>,
    /// Those of them on which etcd is stopped.
    stopped: Vec<String>,
    /// Those of them on which etcd runs, but does not respond.
    hung: Vec<String>,
    /// All hosts but those with data from before a recorded recovery.
    current: Vec<String>,
    /// The hosts whose fence will be lifted.
    unfenced: Vec<String>,
    /// The highest revision from the last check or the newest backup.
    seen: u64,
    /// The hosts with intact data that may have writes which the leader lacks.
    uncompared: Vec<String>,
    /// Like `data_loss`, but without the hosts in `uncompared`.
    other_data_loss: String,
    /// The data that is lost. Empty if none is.
    data_loss: String,
}

impl Fact for RecoveryStart {
    type Output = StartRoles;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "find the hosts on which etcd can be started".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<StartRoles, NotDone> {
        let is_serving = observations.cluster().is_ok_and(Observed::is_serving);
        // A start needs no backup, so an unreadable backup store must not prevent it.
        let history = history(context, &self.known, observations.backup_list().ok(), is_serving);
        let assessment = Assessment::from_observations(context.cluster, observations, &self.among, history);
        let start = assessment.start();
        let observed = observations.cluster()?;

        let mut hung = Vec::new();
        for host in &start.running {
            if !observed.quorum_verified
                && let Some(row) = observed.on_host(host)
                && observations.service(host).is_ok_and(|service| is_hung(row, service))
            {
                hung.push(host.clone());
            }
        }

        let data_loss = start.loss_without_backup().summary();
        Ok(StartRoles {
            started: start.running,
            stopped: start.stopped,
            hung,
            current: self.among.iter().filter(|host| !assessment.is_superseded_on(host)).cloned().collect(),
            unfenced: start.unfenced,
            seen: assessment.recorded_revision(),
            uncompared: start.uncompared,
            other_data_loss: start.loss.without_saved().summary(),
            data_loss,
        })
    }
}
