//! The result of a run that restored keys.

use super::{Exit, Failure};
use crate::base::counted::counted;
use crate::base::quote::{join, quote};
use crate::engine::plan::types::Plan;
use crate::op::keys::{DeletedAgain, KeysRestored};
use crate::procedures::backup::store::Library;
use crate::step::Named;

/// The step that writes, if this plan has one.
pub(crate) fn write_action(plan: &Plan) -> Option<&Named> {
    let mut actions = plan.steps.iter().flat_map(|step| &step.calls).map(|call| &call.action);
    actions.find(|action| action.name == "keys.restore")
}

/// The error of a finished run whose keys were skipped or deleted again. The list of the run is removed.
pub(super) fn skipped_keys(plan: &Plan) -> Option<Failure> {
    let action = write_action(plan)?;
    let library = Library::of(&plan.cluster)?;
    let restored = library.restored(&plan.run);
    library.forget_list(&plan.run);
    let source = source_flags(action);
    let again = command(plan, &source);
    let (failure, mut hints) = if restored.deleted_again.count > 0 {
        deleted_again(&restored, &source, &again)
    } else if restored.changed_since > 0 {
        (skipped(&restored), vec![format!("to compare again and restore the rest: {again}")])
    } else {
        return None;
    };
    if library.undoable().iter().any(|record| record.manifest.name == plan.run.as_str()) {
        hints.push(format!("to undo this run: etcdops restore-keys --undo {}", plan.run));
    }
    Some(failure.hint(hints.join("\n")))
}

fn skipped(restored: &KeysRestored) -> Failure {
    let keys = counted(restored.changed_since, "key", "keys");
    let rest = match &restored.stopped_at {
        Some(key) => format!("The run stopped at {key}, because the remaining keys may depend on it."),
        None => "All other keys were restored.".to_owned(),
    };
    Failure::new(Exit::Failed, format!("skipped {keys} that other clients changed after the comparison"))
        .cause(format!("Skipped: {}", restored.names.join(", ")))
        .cause(rest)
}

fn deleted_again(restored: &KeysRestored, source: &[String], again: &str) -> (Failure, Vec<String>) {
    let DeletedAgain { count, names, missing_owners } = &restored.deleted_again;
    let more = if *count > names.len() as u64 { ", …" } else { "" };
    let objects = counted(*count, "restored object", "restored objects");
    let mut failure = Failure::new(Exit::Failed, format!("Kubernetes deleted {objects} again"))
        .cause(format!("Deleted: {}{more}", names.join(", ")));
    if restored.changed_since > 0 {
        failure = failure.cause(format!("Skipped because other clients changed them: {}", restored.names.join(", ")));
    }
    let mut hints = Vec::new();
    if missing_owners.is_empty() {
        failure = failure
            .cause("The garbage collector remembers deleted owners until it restarts. Another controller may also be the cause.");
        hints.push("restart kube-controller-manager; with kubeadm, on each control-plane node:".to_owned());
        hints.push("  crictl stop $(crictl ps -q --name kube-controller-manager)".to_owned());
    } else {
        failure = failure.cause("The garbage collector deletes objects whose owners are missing.");
    }
    for owner in missing_owners {
        hints.push(format!("restore the owner: etcdops restore-keys {} {}", quote(owner), join(source)));
    }
    hints.push(format!("then restore the objects again: {again}"));
    (failure, hints)
}

/// The flags that name the source of the values.
fn source_flags(action: &Named) -> Vec<String> {
    let flag = if action.with["undo"] == true { "--undo" } else { "--from" };
    let name = action.with["backup"].as_str().unwrap_or("BACKUP");
    let revision = action.with["revision"].as_u64().map(|revision| ["--revision".to_owned(), revision.to_string()]);
    revision.into_iter().flatten().chain([flag, name].map(str::to_owned)).collect()
}

/// The command line that repeats the run.
fn command(plan: &Plan, source: &[String]) -> String {
    let text = |name: &str| plan.parameters.get(name)?.as_str().filter(|text| !text.is_empty());
    let mut words = vec!["etcdops", "restore-keys"];
    words.extend(text("key"));
    for (name, flag) in [("prefix", "--prefix"), ("namespace", "--namespace")] {
        words.extend(text(name).map(|value| [flag, value]).into_iter().flatten());
    }
    words.extend(source.iter().map(String::as_str));
    for (name, flag) in [("delete_extra", "--delete-extra"), ("leased", "--leased")] {
        words.extend(plan.parameters.get(name).is_some_and(|value| *value == true).then_some(flag));
    }
    for check in &plan.accepted {
        words.extend(["--accept", check.as_str()]);
    }
    join(words)
}
