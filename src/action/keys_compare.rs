//! `keys.compare`: compares the cluster's keys with those of a backup.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Action, Kind, Probe, Risk, Site, unknown};
use crate::op::keys::{CompareKeys, KeysCompared};
use crate::op::{LibraryOp, Look, Observations};
use crate::snapshot::keys::Selection;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeysCompare {
    /// The backup's name in the library.
    pub backup: String,
    /// Only keys that begin with this.
    #[serde(default)]
    pub prefix: Option<String>,
    /// Only what this namespace of Kubernetes consists of.
    #[serde(default)]
    pub namespace: Option<String>,
    /// Only this key.
    #[serde(default)]
    pub key: Option<String>,
    /// Also keys that the backup lacks: they are to be deleted.
    #[serde(default)]
    pub delete_extra: bool,
    /// Also keys of the backup that belong to a lease: they are written without it.
    #[serde(default)]
    pub leased: bool,
    /// The client URL of a healthy voter; none if there is none.
    #[serde(default)]
    pub endpoint: Option<String>,
}

/// `leased`: left out because they belong to a lease; `list`: the digest of the list of differences, which
/// `keys.restore` writes.
pub const OUTPUT: &[(&str, Kind)] = &[
    ("total", Kind::Number),
    ("added", Kind::Number),
    ("changed", Kind::Number),
    ("removed", Kind::Number),
    ("same", Kind::Number),
    ("leased", Kind::Number),
    ("bytes", Kind::Number),
    ("kubernetes", Kind::Bool),
    ("without_namespace", Kind::List),
    ("list", Kind::Text),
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
            return unknown("no voter of the cluster answers: without a quorum nothing can be written");
        };
        let found: &KeysCompared = seen.read(&Look::Library(LibraryOp::CompareKeys(CompareKeys {
            backup: self.backup.clone(),
            selection: self.selection(),
            delete_extra: self.delete_extra,
            leased: self.leased,
            endpoint: endpoint.clone(),
            run: site.run.clone(),
        })))?;
        // The prefix may be mistyped: with `delete_extra`, all keys below the wrong prefix would be deleted.
        if found.in_backup == 0 {
            return unknown(format!(
                "backup {0} has none of these keys: etcdops backups keys {0} lists those that it has",
                self.backup
            ));
        }
        Ok(output(found))
    }
}

fn output(found: &KeysCompared) -> Value {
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
        "list": found.list,
    })
}
