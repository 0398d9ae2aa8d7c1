//! The action `keys.compare`.

mod comparison;

use serde::{Deserialize, Serialize};

use self::comparison::Comparison;
use crate::base::hint::etcdops;
use crate::etcd_files::keys::Selection;
use crate::op::keys::{CompareKeys, KeysCompared};
use crate::op::{BackupStoreOp, Observations, Query};
use crate::procedures::keys::command::{RevertFlags, revert};
use crate::step::effects::BackupEffect;
use crate::step::{ActionKind, Effects, Fact, NotDone, StepContext, majority};

/// Compares the keys of a backup with the live cluster. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeysCompare {
    /// The backup's name in the backup store, or its absolute path.
    pub backup: String,
    /// Read the backup as of this revision instead of its last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// Select only the keys of the row of `history` that has this revision, with their values from before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<u64>,
    /// With `change`, include the keys that were written since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overwrite: bool,
    /// With `change`, select only the transaction at that revision.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub single: bool,
    /// With `change`, allow reverting only some keys of a transaction.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// Select the keys with this prefix.
    #[serde(default)]
    pub prefix: Option<String>,
    /// Select this Kubernetes namespace and its objects.
    #[serde(default)]
    pub namespace: Option<String>,
    /// Select this key.
    #[serde(default)]
    pub key: Option<String>,
    /// Always read `\xNN` in `key` and `prefix` as an escape, even if a key has that literal text.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub escaped: bool,
    /// Mark keys that are not in the backup for deletion.
    #[serde(default)]
    pub delete_extra: bool,
    /// Include keys that have a lease. They are restored without it.
    #[serde(default)]
    pub leased: bool,
    /// Compare the state before the `restore-keys` run whose ID is in `backup`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undo: bool,
    /// Also warn about a suspect backup, skipped keys with a lease, and missing owners and namespaces.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub advise: bool,
    /// The client URL of a healthy voter, if there is one.
    #[serde(default)]
    pub endpoint: Option<String>,
}

pub const KIND: ActionKind = ActionKind::fact::<KeysCompare>("keys.compare");

impl KeysCompare {
    fn selection(&self) -> Selection {
        let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
        Selection { prefix: given(&self.prefix), namespace: given(&self.namespace), key: given(&self.key) }
    }

    /// A snapshot file has no manifest, so it needs no readable backup store and is never suspect.
    fn find_suspicion(&self, observations: &Observations) -> Option<String> {
        observations.look_up_backup(&self.backup)?.manifest.describe_suspicion()
    }

    fn nothing_selected(&self) -> String {
        let backup = &self.backup;
        if let Some(change) = self.change {
            let list = etcdops("history").args(["--all", "--backup", backup]);
            return format!(
                "backup {backup} has no change of these keys at revision {change}. To list its changes: {list}"
            );
        }
        let revision = self.revision.into_iter().flat_map(|revision| ["--revision".to_owned(), revision.to_string()]);
        let list = etcdops("backups keys").arg(backup).args(revision);
        format!("backup {backup} has none of these keys. To list its keys: {list}")
    }
}

impl Fact for KeysCompare {
    type Output = Comparison;

    fn declare_effects(&self) -> Effects {
        BackupEffect::RefersTo(self.backup.clone()).into()
    }

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        format!("compare keys with those of backup {}", self.backup)
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Comparison, NotDone> {
        if self.backup.is_empty() {
            return Err(NotDone::Unknown("cannot restore keys: set the parameter `backup` or `file`".to_owned()));
        }
        if self.change.is_some() && (self.revision.is_some() || self.delete_extra || self.undo) {
            let reason = "cannot combine `change` with `revision`, `delete_extra` or `undo`";
            return Err(NotDone::Unknown(reason.to_owned()));
        }
        let Some(endpoint) = &self.endpoint else {
            return Err(NotDone::Unknown("cannot restore keys: no voter responds, and writes need quorum".to_owned()));
        };
        // The member that is compared may have diverged.
        if majority::has_alarm(observations.cluster()?) {
            return Err(NotDone::Unknown(format!(
                "cannot restore keys: etcd refuses writes while a CORRUPT alarm is active. Next: {}",
                etcdops("alarms")
            )));
        }

        let found: &KeysCompared = observations.read(&Query::BackupStore(BackupStoreOp::CompareKeys(CompareKeys {
            backup: self.backup.clone(),
            undo: self.undo,
            revision: self.revision,
            change: self.change,
            overwrite: self.overwrite,
            single: self.single,
            selection: self.selection(),
            escaped: self.escaped,
            delete_extra: self.delete_extra,
            leased: self.leased,
            endpoint: endpoint.clone(),
            run: context.run.clone(),
        })))?;
        // The prefix may be mistyped: with `delete_extra`, all keys below the wrong prefix would be deleted.
        if found.in_backup == 0 && !self.undo {
            return Err(NotDone::Unknown(self.nothing_selected()));
        }

        let flags =
            RevertFlags { leased: self.leased, overwrite: self.overwrite, single: self.single, partial: self.partial };
        let command = |flags| {
            self.change.map_or_default(|change| revert(&found.selection, &self.backup, change, flags).to_string())
        };
        let overwrite = command(RevertFlags { overwrite: true, ..flags });

        if let Some(revision) = found.split_transaction
            && !self.partial
        {
            let mut lines = vec![format!("the undo would revert only part of the transaction at revision {revision}")];
            lines.extend(found.warnings.iter().cloned());
            if found.written_since > 0 {
                lines.push(format!("To discard the later writes: {overwrite}"));
            }
            lines.push(format!("To revert only the other keys: {}", command(RevertFlags { partial: true, ..flags })));
            return Err(NotDone::Unknown(lines.join("\n")));
        }
        if found.written_since > 0 && found.added + found.changed + found.removed + found.unchanged == 0 {
            let skipped = found.warnings.first().map_or("", String::as_str);
            return Err(NotDone::Unknown(format!(
                "cannot undo the change: all its keys were written since. {skipped} To discard those writes: {overwrite}"
            )));
        }

        let suspicion = if self.advise { self.find_suspicion(observations) } else { None };
        Ok(Comparison::new(self, found, &overwrite, suspicion.as_deref(), context.run))
    }
}
