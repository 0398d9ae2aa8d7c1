//! The action `recovery.start`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::remains::history;
use crate::cluster::observed::LastKnownState;
use crate::op::Observations;
use crate::procedures::recovery::assess::Assessment;
use crate::step::briefing::DATA_LOSS;
use crate::step::explain::is_hung;
use crate::step::{Action, ActionKind, Effects, Output, Probe, Risk, StepContext};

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

pub const KIND: ActionKind = ActionKind::new::<RecoveryStart>("recovery.start").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::list("started", "The hosts with intact data."),
    Output::list("stopped", "Those of them on which etcd is stopped."),
    Output::list("hung", "Those of them on which etcd runs, but does not respond."),
    Output::list("current", "All hosts but those with data from before a recorded recovery."),
    Output::list("unfenced", "The hosts whose fence will be lifted."),
    Output::number("seen", "The highest revision from the last check or the newest backup."),
    Output::list("uncompared", "The hosts with intact data that may have writes which the leader lacks."),
    Output::text("other_data_loss", "Like `data_loss`, but without the hosts in `uncompared`."),
    DATA_LOSS,
];

impl Action for RecoveryStart {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "find the hosts on which etcd can be started".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        // A start needs no backup, so an unreadable backup store must not prevent it.
        let history = history(context, &self.known, observations.backup_list().ok());
        let assessment = Assessment::from_observations(context.cluster, observations, &self.among, history);
        let start = assessment.start();
        let observed = observations.cluster()?;

        let mut hung = Vec::new();
        for host in &start.running {
            if !observed.quorum_verified
                && let Some(row) = observed.on_host(host)
                && observations.service(host).is_ok_and(|service| is_hung(row, service))
            {
                hung.push(host);
            }
        }

        Ok(json!({
            "hung": hung,
            "stopped": start.stopped,
            "started": start.running,
            "current": self.among.iter().filter(|host| !assessment.is_superseded_on(host)).collect::<Vec<_>>(),
            "unfenced": start.unfenced,
            "seen": assessment.recorded_revision(),
            "uncompared": start.uncompared,
            "other_data_loss": start.loss.without_saved().summary(),
            "data_loss": start.loss_without_backup().summary(),
        }))
    }
}
