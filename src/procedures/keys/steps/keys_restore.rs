//! The action `keys.restore`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::humanize::format_count;
use crate::op::keys::{KeysRestored, RestoreKeys};
use crate::op::{BackupStoreOp, BackupStoreResponse, Call, CallError, CallTarget, EtcdOp, Observations, Reply};
use crate::step::effects::{BackupEffect, DataEffect};
use crate::step::{
    Action, ActionKind, Brief, Effects, Output, Probe, Risk, SUMMARY_KEY, StepContext, membership, not_yet, unknown,
};

/// Applies the differences that `keys.compare` found. A transaction commits only if its keys have not changed since.
/// The previous values are saved first, for `restore-keys --undo`. Kubernetes objects are verified after 10 seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeysRestore {
    /// The backup's name or absolute path.
    pub backup: String,
    /// The revision as of which `keys.compare` read the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// Restore the state before the `restore-keys` run whose ID is in `backup`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undo: bool,
    /// The digest of the list, from `keys.compare`.
    pub list: String,
    /// The number of keys to add.
    pub added: u64,
    /// The number of keys to overwrite.
    pub changed: u64,
    /// The number of keys to delete.
    pub removed: u64,
    /// The total size of the values in bytes.
    #[serde(default)]
    pub bytes: u64,
}

pub const KIND: ActionKind = ActionKind::new::<KeysRestore>("keys.restore").shows_output().with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::number("written", "How many keys were written."),
    Output::number("deleted", "The number of deleted keys."),
    Output::number("changed_since", "The number of keys skipped because a client changed them."),
    Output::list("names", "The first few skipped keys."),
    Output::number("recreated", "The number of pods and similar objects that a controller created first."),
    Output::number("deleted_again", "The number of restored objects that Kubernetes deleted again."),
    Output::SUMMARY,
];

impl Action for KeysRestore {
    fn effects(&self) -> Effects {
        Effects {
            data: Some(DataEffect::RestoresKeys { deletes: self.removed > 0 }),
            backups: Some(BackupEffect::Decrypts(Some(self.backup.clone()))),
            ..Effects::NONE
        }
    }

    fn brief(&self) -> Brief {
        Brief::Description
    }

    fn risk(&self) -> Risk {
        if self.changed + self.removed > 0 { Risk::Destroy } else { Risk::Change }
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let parts = [(self.added, "add"), (self.changed, "change"), (self.removed, "delete")];
        let parts: Vec<String> = parts
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, verb)| format!("{verb} {}", keys(*count)))
            .collect();
        let source = if self.undo { "before run" } else { "in backup" };
        let revision = self.revision.map_or_else(String::new, |revision| format!(" at revision {revision}"));
        format!("{}, as {source} {}{revision}", parts.join(", "), self.backup)
    }

    fn describe_loss(&self, _context: &StepContext<'_>) -> Option<String> {
        let lost = self.changed + self.removed;
        (lost > 0).then(|| format!("the current values of {}", keys(lost)))
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        if !observations.cluster()?.quorum_verified {
            return unknown("the cluster has no quorum, and takes no writes");
        }
        not_yet("not all keys are written")
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let CallTarget::Etcd { endpoint, .. } = membership::call_leader(context, observations, EtcdOp::Status)?.to
        else {
            return None;
        };
        Some(context.call(CallTarget::BackupStore(BackupStoreOp::RestoreKeys(RestoreKeys {
            backup: self.backup.clone(),
            undo: self.undo,
            run: context.run.clone(),
            list_digest: self.list.clone(),
            bytes: self.bytes,
            endpoint,
        }))))
    }

    /// A person cannot type thousands of values.
    fn manual_calls(&self, _context: &StepContext<'_>) -> Vec<Call> {
        Vec::new()
    }

    fn output_from_reply(&self, reply: &Reply) -> Option<Value> {
        match reply {
            Reply::BackupStore(BackupStoreResponse::KeysRestored(restored)) => Some(output(restored)),
            _ => None,
        }
    }

    /// A repeated call finds the keys that are already written.
    fn is_repeatable(&self) -> bool {
        true
    }

    fn needs_only_quorum(&self) -> bool {
        true
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        error.is_connection_fault() || membership::is_temporary(error)
    }
}

fn keys(count: u64) -> String {
    format_count(count, "key", "keys")
}

fn output(restored: &KeysRestored) -> Value {
    let mut message = format!("{} written", keys(restored.written));
    if restored.deleted > 0 {
        message.push_str(&format!(", {} deleted", restored.deleted));
    }
    if restored.recreated > 0 {
        message.push_str(&format!(", {} recreated by Kubernetes", restored.recreated));
    }
    if restored.deleted_again.count > 0 {
        message.push_str(&format!(", {} deleted again by Kubernetes", restored.deleted_again.count));
    }
    if restored.changed_since > 0 {
        let more = restored.changed_since.saturating_sub(restored.names.len() as u64);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        message.push_str(&format!(
            "; left as they are, because other clients have changed them since the comparison: {}{more}",
            restored.names.join(", ")
        ));
    }

    json!({
        "written": restored.written,
        "deleted": restored.deleted,
        "changed_since": restored.changed_since,
        "names": restored.names,
        "recreated": restored.recreated,
        "deleted_again": restored.deleted_again.count,
        SUMMARY_KEY: message,
    })
}
