//! The action `recovery.refresh_patroni`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::leases::REVOKE;
use super::patroni::rules_of;
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::revocation::Revocation;
use crate::op::Observations;
use crate::procedures::recovery::assess::{Assessment, History};
use crate::step::{Action, ActionKind, Effects, Output, Probe, Risk, SUMMARY_KEY, StepContext};

/// Reads Patroni's keys again after etcd has stopped, so that a restore keeps a pause or failover that followed its
/// plan. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryRefreshPatroni {
    /// The output `revoke` of a `recovery.*` action.
    #[schemars(with = "Value")]
    pub revoke: Revocation,
    /// The stopped hosts. Their old data must still be in place.
    #[schemars(extend("x-host" = true))]
    pub among: Vec<String>,
    /// The last known state of the cluster.
    #[schemars(with = "Value", extend("x-supplied" = "cluster.known"))]
    pub known: LastKnownState,
}

pub const KIND: ActionKind =
    ActionKind::new::<RecoveryRefreshPatroni>("recovery.refresh_patroni").with_outputs(&[REVOKE, Output::SUMMARY]);

impl Action for RecoveryRefreshPatroni {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "read the final state of any Patroni cluster".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let mut revoke = self.revoke.clone();
        let mut output = json!({});

        for election in &mut revoke.patroni {
            let Some(rules) = election.rules.as_mut().filter(|rules| !rules.manual) else { continue };

            let assessment =
                Assessment::from_observations(context.cluster, observations, &self.among, History::of(&self.known));
            let last =
                assessment.survivor().and_then(|(_, data_dir)| data_dir.leased.find_patroni_cluster(&election.prefix));

            // Another PostgreSQL system, or keys that the WAL may still change, do not show the final state.
            let final_state = last.filter(|last| last.system == election.system && !last.unsettled);
            if let Some(last) = final_state {
                *rules = rules_of(last);
                election.optime = election.optime.max(last.optime);
            } else {
                rules.manual = true;
                output[SUMMARY_KEY] = json!("Patroni will be paused, because its final state could not be read");
            }
        }

        output[REVOKE.name] = json!(revoke);
        Ok(output)
    }
}
