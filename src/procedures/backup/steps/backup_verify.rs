//! The action `backup.verify`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::backup_take::{alarm_note, output};
use crate::base::duration::Span;
use crate::etcd_files::BootVerification;
use crate::op::{BackupStoreOp, Call, CallTarget, Observations};
use crate::step::effects::BackupEffect;
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, Output, Probe, SUMMARY_KEY, StepContext, conflict, not_yet,
};

/// Verifies every page of a stored backup and records the result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupVerify {
    /// The backup's name in the backup store.
    pub backup: Deferred<String>,
    /// Also start a temporary etcd from it.
    #[serde(default)]
    pub boot: bool,
}

pub const KIND: ActionKind = ActionKind::new::<BackupVerify>("backup.verify").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("name", "The backup's name in the backup store."),
    Output::text("sha256", "The SHA-256 digest."),
    Output::number("revision", "The revision."),
    Output::number("keys", "The number of keys."),
];

impl Action for BackupVerify {
    fn effects(&self) -> Effects {
        BackupEffect::Verifies(self.backup.known().cloned()).into()
    }

    fn brief(&self) -> Brief {
        Brief::Minor("verify the backup")
    }

    fn ignores_cluster_state(&self) -> bool {
        true
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let how = if self.boot { ", also by starting etcd from it" } else { "" };
        format!("verify {}{how}", self.backup.describe_as("backup"))
    }

    /// Any verification by this run counts, also the one when the backup was taken.
    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let Some(backup) = observations.backup(self.backup.known_text())? else {
            return conflict(format!("there is no backup {}", self.backup.known_text()));
        };
        let manifest = &backup.manifest;
        if let Some(damage) = &manifest.damage {
            return conflict(format!("backup {} is damaged: {damage}", manifest.name));
        }
        match &manifest.verified {
            Some(verified) if verified.run.as_ref() == Some(context.run) && (!self.boot || verified.boot.is_some()) => {
                let boot = verified.boot.as_ref().filter(|_| self.boot);
                let mut output = output(backup);
                let digest = verified.digest.map_or_else(String::new, |digest| format!(", {} matches", digest.name()));
                let boot = boot.map_or_else(String::new, BootVerification::describe);
                output[SUMMARY_KEY] = json!(format!("all pages intact{digest}{boot}{}", alarm_note(manifest)));
                Ok(output)
            }
            _ => not_yet(format!("backup {} is not verified by this run", manifest.name)),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        Some(context.call(CallTarget::BackupStore(BackupStoreOp::Verify {
            name: self.backup.known_text().to_owned(),
            boot: self.boot,
            run: Some(context.run.clone()),
        })))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let named = Self { backup: Deferred::Known(self.backup.to_string()), ..self.clone() };
        named.next_call(context, &Observations::default()).into_iter().collect()
    }

    fn default_timeout(&self) -> Span {
        Span::seconds(30)
    }
}
