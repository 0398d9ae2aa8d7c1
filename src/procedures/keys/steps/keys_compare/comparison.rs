//! The output of `keys.compare`: the differences, and what the operator reads about them.

use serde::Serialize;

use super::KeysCompare;
use crate::base::hint::etcdops;
use crate::base::id::RunId;
use crate::op::keys::KeysCompared;
use crate::step::briefing::Briefing;

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct Comparison {
    /// How many keys differ.
    total: u64,
    /// The number of keys that the cluster lacks.
    added: u64,
    /// The number of keys with a different value.
    changed: u64,
    /// The number of keys to delete.
    removed: u64,
    /// The number of unchanged keys.
    same: u64,
    /// The number of keys skipped because they were written after `change`.
    written_since: u64,
    /// The size of the values to write.
    bytes: u64,
    /// Some values are readable or encrypted Kubernetes objects.
    objects: bool,
    /// The terminating namespaces and CRDs in the cluster.
    terminating: Vec<String>,
    /// The terminating namespaces and CRDs in the backup.
    terminating_in_backup: Vec<String>,
    /// The encryption keys that no live value uses.
    unused_encryption_keys: Vec<String>,
    /// The cluster IPs and node ports that other services have.
    taken_addresses: Vec<String>,
    /// The digest of the list of differences, for `keys.restore`.
    list: String,
    /// The numbers of keys, such as `add 1, change 2, delete 0`.
    counts: String,
    /// Keys are overwritten or deleted.
    loses_values: bool,
    /// The warning about the keys that were written after `change`. Empty if there are none.
    skipped: String,
    #[serde(flatten)]
    briefing: Briefing,
}

impl Comparison {
    /// `overwrite_command` also reverts the keys that were written since the change. `suspicion` says why the backup
    /// may not have the data that the operator expects.
    pub(super) fn new(
        request: &KeysCompare,
        found: &KeysCompared,
        overwrite_command: &str,
        suspicion: Option<&str>,
        run: &RunId,
    ) -> Self {
        let objects = found.objects.clone().unwrap_or_default();
        let findings = [found.warnings.clone(), objects.warnings].concat();
        let skipped = findings.first().filter(|_| found.written_since > 0).cloned().unwrap_or_default();

        let mut briefing = describe_outcome(request, found, overwrite_command, run);
        briefing.warnings = if request.advise { add_advice(findings, found, suspicion) } else { findings };

        Self {
            total: count_differences(found),
            added: found.added,
            changed: found.changed,
            removed: found.removed,
            same: found.unchanged,
            written_since: found.written_since,
            bytes: found.bytes,
            objects: found.objects.is_some(),
            terminating: objects.terminating,
            terminating_in_backup: objects.terminating_in_backup,
            unused_encryption_keys: objects.unused_encryption_keys,
            taken_addresses: objects.taken_addresses,
            list: found.list_digest.clone(),
            counts: format!("add {}, change {}, delete {}", found.added, found.changed, found.removed),
            loses_values: count_lost_values(found) > 0,
            skipped,
            briefing,
        }
    }
}

fn count_differences(found: &KeysCompared) -> u64 {
    found.added + found.changed + found.removed
}

/// Overwritten and deleted keys lose their values, so they need a backup and a typed confirmation. Added keys do not.
fn count_lost_values(found: &KeysCompared) -> u64 {
    found.changed + found.removed
}

/// The loss, the result and the next steps.
fn describe_outcome(request: &KeysCompare, found: &KeysCompared, overwrite_command: &str, run: &RunId) -> Briefing {
    let mut briefing = Briefing::default();

    let lost = count_lost_values(found);
    if lost > 0 {
        let values = if request.undo { "restored" } else { "current" };
        let keys = if lost == 1 { "key" } else { "keys" };
        briefing.data_loss = format!("the {values} values of {lost} {keys}");
    }

    if found.written_since > 0 && !request.undo {
        briefing.add_next_step("To revert the skipped keys too", overwrite_command);
    }

    if count_differences(found) > 0 {
        let text = if request.undo { "To revert this undo" } else { "To undo the restore" };
        briefing.add_next_step(text, etcdops("restore-keys").args(["--undo", run.as_str()]));
        briefing.result = describe_result(request);
    }
    briefing
}

fn describe_result(request: &KeysCompare) -> String {
    let source = &request.backup;
    if request.undo {
        return format!("Undid run {source}");
    }
    if let Some(change) = request.change {
        return format!("Undid the change at revision {change}");
    }

    match request.revision {
        Some(revision) if revision > 0 => format!("Restored keys from backup {source} at revision {revision}"),
        _ => format!("Restored keys from backup {source}"),
    }
}

/// Surrounds the findings of the comparison with the warnings about the backup, leases, owners and namespaces.
fn add_advice(findings: Vec<String>, found: &KeysCompared, suspicion: Option<&str>) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(suspicion) = suspicion {
        warnings.push(format!("Check the backup: {suspicion}."));
    }
    if found.leased > 0 {
        warnings.push(format!("Keys that belong to a lease are skipped ({}).", found.leased));
    }
    // The owners of readable objects are checked, and are among the findings.
    if found.kubernetes && found.objects.is_none() {
        warnings.push(
            "Kubernetes deletes an object whose owner is gone or was recreated. Restore the owners too.".to_owned(),
        );
    }

    warnings.extend(findings);

    if found.kubernetes && !found.without_namespace.is_empty() {
        warnings.push(format!(
            "These namespaces do not exist: {}. Restore each of them with --namespace.",
            found.without_namespace.join(", ")
        ));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn compare(request: Value, found: &KeysCompared) -> Comparison {
        let request = serde_json::from_value(request).unwrap();
        let run = RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 1);
        Comparison::new(&request, found, "overwrite", Some("it is empty"), &run)
    }

    #[test]
    fn only_overwritten_and_deleted_keys_are_a_loss() {
        let added = compare(json!({"backup": "b"}), &KeysCompared { added: 5, ..KeysCompared::default() });
        assert!(!added.loses_values);
        assert_eq!(added.briefing.data_loss, "");

        let found = KeysCompared { added: 5, changed: 1, removed: 2, ..KeysCompared::default() };
        let replaced = compare(json!({"backup": "b"}), &found);
        assert!(replaced.loses_values);
        assert_eq!(replaced.briefing.data_loss, "the current values of 3 keys");

        let found = KeysCompared { removed: 1, ..KeysCompared::default() };
        let undone = compare(json!({"backup": "b", "undo": true}), &found);
        assert_eq!(undone.briefing.data_loss, "the restored values of 1 key");
    }

    #[test]
    fn the_result_names_the_source() {
        let found = KeysCompared { added: 1, ..KeysCompared::default() };
        for (request, result) in [
            (json!({"backup": "b"}), "Restored keys from backup b"),
            (json!({"backup": "b", "revision": 7}), "Restored keys from backup b at revision 7"),
            (json!({"backup": "b", "change": 7}), "Undid the change at revision 7"),
            (json!({"backup": "r", "undo": true}), "Undid run r"),
        ] {
            assert_eq!(compare(request, &found).briefing.result, result);
        }
        assert_eq!(compare(json!({"backup": "b"}), &KeysCompared::default()).briefing, Briefing::default());
    }

    #[test]
    fn advice_is_added_only_on_request() {
        let found = KeysCompared {
            leased: 2,
            written_since: 1,
            kubernetes: true,
            without_namespace: vec!["shop".to_owned()],
            warnings: vec!["Skipped /a.".to_owned()],
            ..KeysCompared::default()
        };
        assert_eq!(compare(json!({"backup": "b"}), &found).briefing.warnings, ["Skipped /a."]);

        let advised = compare(json!({"backup": "b", "advise": true}), &found);
        let starts = ["Check the backup", "Keys that belong", "Kubernetes deletes", "Skipped /a.", "These namespaces"];
        assert_eq!(advised.briefing.warnings.len(), starts.len());
        for (warning, start) in advised.briefing.warnings.iter().zip(starts) {
            assert!(warning.starts_with(start), "{warning}");
        }
        assert_eq!(advised.skipped, "Skipped /a.");
        assert_eq!(advised.briefing.next_steps[0].command, "overwrite");
    }
}
