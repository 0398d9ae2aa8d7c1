//! The names of new backups: `RUN-PURPOSE`.

use super::steps::{backup_copy, backup_fetch, backup_salvage, backup_take};
use crate::base::files::sanitize_file_name;
use crate::step::{Invocation, StepContext};

/// Leaves space for the run ID and for suffixes such as `-db` in a file name.
const MAX_PURPOSE: usize = 100;

/// The name of the backup that a step creates. A resumed run computes the same name.
///
/// Plans of 0.2.0 and older have no purpose. Their backups are named after the step.
pub(super) fn name(context: &StepContext<'_>, purpose: Option<&str>) -> String {
    format!("{}-{}", context.run, sanitize_file_name(purpose.unwrap_or(context.step)))
}

/// The name of the first backup that `backup-offline` takes of a host in this run.
pub(crate) fn name_offline_backup(context: &StepContext<'_>, host: &str) -> String {
    name(context, Some(&unique_purpose("", &format!("offline-{host}"), &[])))
}

/// The purpose of a backup if the runbook gives none. `None`: the action creates no backup.
fn default_purpose(action: &Invocation, host: Option<&str>) -> Option<String> {
    let host = host.unwrap_or_default();
    let is_database = action.with.get("database_of").is_some_and(|id| !id.is_null());
    Some(match action.name.as_str() {
        name if name == backup_take::KIND.name => "snapshot".to_owned(),
        name if name == backup_salvage::KIND.name => "salvaged".to_owned(),
        name if name == backup_fetch::KIND.name && is_database => format!("database-{host}"),
        name if name == backup_fetch::KIND.name || name == backup_copy::KIND.name => format!("offline-{host}"),
        _ => return None,
    })
}

/// Gives an action that creates a backup a purpose that none of the `earlier` actions has.
pub fn assign_purpose<'a>(action: &mut Invocation, host: Option<&str>, earlier: impl Iterator<Item = &'a Invocation>) {
    let Some(default) = default_purpose(action, host) else { return };
    let same_namespace = earlier.filter(|other| share_names(&other.name, &action.name));
    let used: Vec<&str> = same_namespace.filter_map(read_purpose).collect();

    let unique = unique_purpose(read_purpose(action).unwrap_or_default(), &default, &used);
    if let Some(with) = action.with.as_object_mut() {
        with.insert("purpose".to_owned(), unique.into());
    }
}

fn read_purpose(action: &Invocation) -> Option<&str> {
    action.with.get("purpose")?.as_str()
}

/// Whether the names that two actions choose can collide. `backup.copy` writes to its host, the others to the backup store.
fn share_names(action: &str, other: &str) -> bool {
    (action == backup_copy::KIND.name) == (other == backup_copy::KIND.name)
}

/// `wanted`, or else `default`, in a form that is safe in a file name. A number is appended if it is already `used`.
pub fn unique_purpose(wanted: &str, default: &str, used: &[&str]) -> String {
    let base = sanitized(wanted).or_else(|| sanitized(default)).unwrap_or_else(|| "backup".to_owned());
    let mut purpose = base.clone();
    let mut number = 1;
    while used.iter().any(|other| other.eq_ignore_ascii_case(&purpose)) {
        number += 1;
        purpose = format!("{base}.{number}");
    }
    purpose
}

fn sanitized(text: &str) -> Option<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"_.".contains(c));
    let words: Vec<&str> = words.map(|word| word.trim_matches('.')).filter(|word| !word.is_empty()).collect();
    let joined: String = words.join("-").chars().take(MAX_PURPOSE).collect();
    (!joined.is_empty()).then_some(joined)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::step::membership::tests::with_host_context;

    #[test]
    fn a_purpose_is_sanitized_and_unique() {
        assert_eq!(unique_purpose("before-remove-etcd-4", "snapshot", &[]), "before-remove-etcd-4");
        assert_eq!(unique_purpose("../before upgrade/3.6", "snapshot", &[]), "before-upgrade-3.6");
        assert_eq!(unique_purpose(" / ", "snapshot", &[]), "snapshot");
        assert_eq!(unique_purpose("", "snapshot", &["snapshot", "snapshot.2"]), "snapshot.3");
        assert_eq!(unique_purpose(&"x".repeat(300), "snapshot", &[]).len(), MAX_PURPOSE);
    }

    #[test]
    fn the_default_purpose_depends_on_the_kind_of_backup() {
        let purpose = |name: &str, with| default_purpose(&Invocation { name: name.to_owned(), with }, Some("etcd-3"));
        assert_eq!(purpose("backup.take", json!({})).as_deref(), Some("snapshot"));
        assert_eq!(purpose("backup.fetch", json!({ "database_of": null })).as_deref(), Some("offline-etcd-3"));
        assert_eq!(purpose("backup.fetch", json!({ "database_of": "1a" })).as_deref(), Some("database-etcd-3"));
        assert_eq!(purpose("backup.verify", json!({})), None);
    }

    #[test]
    fn a_plan_without_a_purpose_keeps_the_name_of_its_step() {
        with_host_context("etcd-1", |context| {
            let context = StepContext { step: "out/backup/take", ..*context };
            assert_eq!(name(&context, None), format!("{}-out_backup_take", context.run));
            assert_eq!(name(&context, Some("offline-etcd-1")), format!("{}-offline-etcd-1", context.run));
        });
    }
}
