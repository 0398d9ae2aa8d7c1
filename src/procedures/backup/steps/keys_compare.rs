//! The action `keys.compare`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::etcd_files::keys::Selection;
use crate::op::keys::{CompareKeys, KeysCompared};
use crate::op::{LibraryOp, Look, Observations};
use crate::step::{Action, ActionKind, Output, Probe, Risk, Site, majority, unknown};

/// Compares the keys of a backup with the live cluster. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeysCompare {
    /// The backup's name in the backup store.
    pub backup: String,
    /// Read the backup as of this revision instead of its last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// Select the keys with this prefix.
    #[serde(default)]
    pub prefix: Option<String>,
    /// Select this Kubernetes namespace and its objects.
    #[serde(default)]
    pub namespace: Option<String>,
    /// Select this key.
    #[serde(default)]
    pub key: Option<String>,
    /// Mark keys that are not in the backup for deletion.
    #[serde(default)]
    pub delete_extra: bool,
    /// Include keys that have a lease. They are restored without it.
    #[serde(default)]
    pub leased: bool,
    /// Compare the state before the `restore-keys` run whose ID is in `backup`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undo: bool,
    /// The client URL of a healthy voter, if there is one.
    #[serde(default)]
    pub endpoint: Option<String>,
}

pub const KIND: ActionKind = ActionKind::of::<KeysCompare>("keys.compare").gives(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::number("total", "How many keys differ."),
    Output::number("added", "The number of keys that the cluster lacks."),
    Output::number("changed", "The number of keys with a different value."),
    Output::number("removed", "The number of keys to delete."),
    Output::number("same", "The number of unchanged keys."),
    Output::number("leased", "The number of keys skipped because of a lease."),
    Output::number("bytes", "The size of the values to write."),
    Output::bool("kubernetes", "The selection includes Kubernetes objects."),
    Output::list("without_namespace", "The missing namespaces of restored objects."),
    Output::bool("objects", "Some values are readable or encrypted Kubernetes objects."),
    Output::list("terminating", "The terminating namespaces and CRDs in the cluster."),
    Output::list("terminating_in_backup", "The terminating namespaces and CRDs in the backup."),
    Output::list("unused_encryption_keys", "The encryption keys that no live value uses."),
    Output::list("taken_addresses", "The cluster IPs and node ports that other services have."),
    Output::list("warnings", "Warnings for the plan."),
    Output::text("list", "The digest of the list of differences, for `keys.restore`."),
];

impl KeysCompare {
    fn selection(&self) -> Selection {
        let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
        Selection { prefix: given(&self.prefix), namespace: given(&self.namespace), key: given(&self.key) }
    }
}

impl Action for KeysCompare {
    fn risk(&self) -> Risk {
        Risk::Look
    }

    fn describe(&self, _site: &Site<'_>) -> String {
        format!("compare keys with those of backup {}", self.backup)
    }

    fn probe(&self, site: &Site<'_>, _before: Option<&Value>, seen: &Observations) -> Probe {
        let Some(endpoint) = &self.endpoint else {
            return unknown("cannot restore keys: no voter responds, and writes need quorum");
        };
        // The member that is compared may have diverged.
        if majority::has_alarm(seen.cluster()?) {
            return unknown(
                "cannot restore keys: etcd refuses writes while a CORRUPT alarm is active. Next: etcdops alarms",
            );
        }
        let found: &KeysCompared = seen.read(&Look::Library(LibraryOp::CompareKeys(CompareKeys {
            backup: self.backup.clone(),
            undo: self.undo,
            revision: self.revision,
            selection: self.selection(),
            delete_extra: self.delete_extra,
            leased: self.leased,
            endpoint: endpoint.clone(),
            run: site.run.clone(),
        })))?;
        // The prefix may be mistyped: with `delete_extra`, all keys below the wrong prefix would be deleted.
        if found.in_backup == 0 && !self.undo {
            let revision = self.revision.map_or_else(String::new, |revision| format!(" --revision {revision}"));
            return unknown(format!(
                "backup {0} has none of these keys: etcdops backups keys {0}{revision} lists those that it has",
                self.backup
            ));
        }
        Ok(output(found))
    }
}

fn output(found: &KeysCompared) -> Value {
    let objects = found.objects.clone().unwrap_or_default();
    let warnings = [found.warnings.clone(), objects.warnings].concat();
    json!({
        "total": found.added + found.changed + found.removed,
        "added": found.added,
        "changed": found.changed,
        "removed": found.removed,
        "same": found.same,
        "leased": found.leased,
        "bytes": found.bytes,
        "kubernetes": found.kubernetes,
        "without_namespace": found.without_namespace,
        "objects": found.objects.is_some(),
        "terminating": objects.terminating,
        "terminating_in_backup": objects.terminating_in_backup,
        "unused_encryption_keys": objects.unused_encryption_keys,
        "taken_addresses": objects.taken_addresses,
        "warnings": warnings,
        "list": found.list,
    })
}
