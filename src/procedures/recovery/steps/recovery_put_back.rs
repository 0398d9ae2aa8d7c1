//! The action `recovery.put_back`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::briefing::DATA_LOSS;
use super::remains::history;
use crate::cluster::observed::Remembered;
use crate::op::Observations;
use crate::procedures::recovery::assess::Assessment;
use crate::step::{Action, ActionKind, Output, Probe, Risk, Site};

/// Determines what is lost if data directories that were moved aside are put back. Read-only, for `facts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryPutBack {
    /// The hosts whose old data is put back.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
    /// All hosts that may have data.
    #[schemars(extend("x-host" = true))]
    pub among: Vec<String>,
    /// The ID of the cluster that the old data belongs to, in hex (default: the newest cluster).
    #[serde(default)]
    pub of_cluster: Option<String>,
    /// The last known state of the cluster: `cluster.known`.
    #[schemars(with = "Value")]
    pub known: Remembered,
}

pub const KIND: ActionKind = ActionKind::of::<RecoveryPutBack>("recovery.put_back").gives(OUTPUT);

const OUTPUT: &[Output] = &[DATA_LOSS];

impl Action for RecoveryPutBack {
    fn risk(&self) -> Risk {
        Risk::Look
    }

    fn describe(&self, _site: &Site<'_>) -> String {
        "determine what is lost if the old data is put back".to_owned()
    }

    /// If no old data can be put back, the condition `old_copies` refuses the plan and gives the reason.
    fn probe(&self, site: &Site<'_>, _before: Option<&Value>, seen: &Observations) -> Probe {
        let history = history(site, &self.known, seen.library().ok());
        let assessment = Assessment::ask(site.cluster, seen, &self.among, history);
        let named = self.of_cluster.as_ref().and_then(|id| id.parse().ok());
        let found = assessment.old_data(named, |host| self.on.iter().any(|on| on == host));
        Ok(json!({ "data_loss": found.first().map(|old| old.loss.summary()).unwrap_or_default() }))
    }
}
