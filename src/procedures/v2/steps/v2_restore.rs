//! The action `v2.restore`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::briefing::format_keys;
use super::calls::{build_call, is_temporary, probe_member};
use crate::base::humanize::format_thousands;
use crate::op::v2::{RestoredKeys, V2Task};
use crate::op::{Call, CallError, Fault, Observations, Reply};
use crate::step::effects::{BackupEffect, DataEffect};
use crate::step::{Action, ActionKind, Effects, Output, Probe, SUMMARY_KEY, StepContext};

/// Writes the v2 keys of a snapshot through the v2 API, and reads them back. It skips expired keys, and never overwrites
/// a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct V2Restore {
    /// The backup's name in the backup store.
    pub backup: String,
    /// The host of a member that serves the v2 API.
    #[schemars(extend("x-host" = true))]
    pub host: String,
    /// Leave out the `leader` and `failover` keys of Patroni, and set `pause` in its `config`.
    #[serde(default)]
    pub pause_patroni: bool,
}

pub const KIND: ActionKind = ActionKind::new::<V2Restore>("v2.restore").shows_output().with_outputs(&[
    Output::number("equal", "The number of keys that have their value from the backup."),
    Output::number("expired", "The number of keys whose TTL has run out since the backup."),
    Output::number("changed", "The number of keys that a client has written or deleted meanwhile."),
    Output::SUMMARY,
]);

impl Action for V2Restore {
    fn effects(&self) -> Effects {
        Effects {
            data: Some(DataEffect::CopiesV2Keys),
            backups: Some(BackupEffect::Decrypts(Some(self.backup.clone()))),
            ..Effects::NONE
        }
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("write the v2 keys of backup {} through {}", self.backup, self.host)
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        probe_member(&self.host, observations)
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn needs_only_quorum(&self) -> bool {
        true
    }

    /// The v2 API responds with HTTP 500 during an election.
    fn is_temporary(&self, error: &CallError) -> bool {
        is_temporary(error) || error.fault == Fault::InvalidResponse
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let task = V2Task::Restore { backup: self.backup.clone(), pauses_patroni: self.pause_patroni };
        build_call(context, observations, &self.host, String::new(), task)
    }

    fn output_from_reply(&self, reply: &Reply) -> Option<Value> {
        let Reply::V2(report) = reply else { return None };
        let RestoredKeys { equal, expired, changed } = report.restored;

        let mut parts = vec![format!("{} verified", format_keys(equal))];
        if expired > 0 {
            parts.push(format!("{} expired", format_thousands(expired)));
        }
        if changed > 0 {
            parts.push(format!("{} changed by clients and not overwritten", format_thousands(changed)));
        }
        Some(json!({"equal": equal, "expired": expired, "changed": changed, SUMMARY_KEY: parts.join(", ")}))
    }
}
