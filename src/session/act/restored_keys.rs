//! The result of a run that restored keys.

use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::format_count;
use crate::base::printable::unescape_key;
use crate::engine::plan::types::Plan;
use crate::etcd_files::keys::Selection;
use crate::op::keys::{DeletedAgain, KeysRestored};
use crate::procedures::backup::store::BackupStore;
use crate::procedures::keys::command::{for_key, source_flags, with_arguments};
use crate::procedures::keys::restore::KeyRestorer;
use crate::procedures::keys::steps::keys_restore::KeysRestore;
use crate::session::{Exit, Failure};
use crate::step::effects::DataEffect;

pub(crate) fn find_restore_action(plan: &Plan) -> Option<KeysRestore> {
    let mut calls = plan.calls().map(|(_, call)| call);
    let call = calls.find(|call| matches!(call.effects().data, Some(DataEffect::RestoresKeys { .. })))?;
    serde_json::from_value(call.action.with.clone()).ok()
}

/// Deletes a finished run's list of differences. Fails if keys were skipped, or deleted again by Kubernetes.
pub(in crate::session) fn finish_key_restore(plan: &Plan) -> Result<(), Failure> {
    let Some(action) = find_restore_action(plan) else { return Ok(()) };
    let Some(backup_store) = BackupStore::for_cluster(&plan.cluster) else { return Ok(()) };
    let restored = KeyRestorer(&backup_store).restored(&plan.run);
    KeyRestorer(&backup_store).delete_list(&plan.run);

    let backup = action.backup.as_str();
    let change = plan.parameters.get("change").and_then(serde_json::Value::as_u64);
    let source =
        if action.undo { vec!["--undo".to_owned(), backup.to_owned()] } else { source_flags(backup, action.revision) };
    let retry = build_retry_command(plan, change, &source);
    // The undone change does not include the owners, so restore them from the revision before it.
    let owner_source = change.map_or(source, |change| source_flags(backup, Some(change.saturating_sub(1))));

    let (failure, mut hint) = if restored.deleted_again.count > 0 {
        let repairs = suggest_owner_repairs(&restored.deleted_again, &owner_source);
        (deleted_again_error(&restored), repairs.line(Hint::after("then restore the objects again", retry)))
    } else if restored.changed_since > 0 {
        (skipped_keys_error(&restored), Hint::when("to compare again and restore the rest", retry))
    } else {
        return Ok(());
    };

    if backup_store.undoable().iter().any(|record| record.manifest.name == plan.run.as_str()) {
        hint =
            hint.otherwise(Hint::when("to undo this run", etcdops("restore-keys").args(["--undo", plan.run.as_str()])));
    }
    Err(failure.hint(hint))
}

fn skipped_keys_error(restored: &KeysRestored) -> Failure {
    let keys = format_count(restored.changed_since, "key", "keys");
    let rest = match &restored.stopped_at {
        Some(key) => format!("The run stopped at {key}, because the remaining keys may depend on it."),
        None => "All other keys were restored.".to_owned(),
    };
    Failure::new(Exit::Failed, format!("skipped {keys} that other clients changed after the comparison"))
        .cause(format!("Skipped: {}", restored.names.join(", ")))
        .cause(rest)
}

fn deleted_again_error(restored: &KeysRestored) -> Failure {
    let DeletedAgain { count, names, missing_owners } = &restored.deleted_again;
    let more = if *count > names.len() as u64 { ", …" } else { "" };
    let objects = format_count(*count, "restored object", "restored objects");
    let mut failure = Failure::new(Exit::Failed, format!("Kubernetes deleted {objects} again"))
        .cause(format!("Deleted: {}{more}", names.join(", ")));
    if restored.changed_since > 0 {
        failure = failure.cause(format!("Skipped because other clients changed them: {}", restored.names.join(", ")));
    }

    failure.cause(if missing_owners.is_empty() {
        "The garbage collector remembers deleted owners until it restarts. Another controller may also be the cause."
    } else {
        "The garbage collector deletes objects whose owners are missing."
    })
}

fn suggest_owner_repairs(deleted: &DeletedAgain, source: &[String]) -> Hint {
    if deleted.missing_owners.is_empty() {
        return Hint::repair("restart kube-controller-manager; with kubeadm, on each control-plane node:")
            .line("  crictl stop $(crictl ps -q --name kube-controller-manager)");
    }

    let commands = deleted.missing_owners.iter().map(|owner| for_key("restore-keys", &unescape_key(owner), source));
    commands.map(|command| Hint::when("restore the owner", command)).collect()
}

fn build_retry_command(plan: &Plan, change: Option<u64>, source: &[String]) -> Command {
    let text = |name: &str| Some(plan.parameters.get(name)?.as_str().filter(|text| !text.is_empty())?.to_owned());
    let keys = Selection { key: text("key"), prefix: text("prefix"), namespace: text("namespace") };

    let change = change.map(|change| change.to_string());
    let mut flags: Vec<&str> = change.iter().flat_map(|change| ["--change", change]).collect();
    flags.extend(source.iter().map(String::as_str));
    for (name, flag) in [
        ("delete_extra", "--delete-extra"),
        ("leased", "--leased"),
        ("overwrite", "--overwrite"),
        ("escaped", "--escaped"),
    ] {
        if plan.parameters.get(name).is_some_and(|value| *value == true) {
            flags.push(flag);
        }
    }
    for check in &plan.accepted {
        flags.extend(["--accept", check.as_str()]);
    }

    // The backup is the same, so the arguments select the same keys.
    with_arguments(etcdops("restore-keys"), &keys, flags)
}
