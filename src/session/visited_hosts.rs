//! Hosts on which runs of this machine may have left something: noted before a run begins, so that a crash loses nothing, and removed once
//! `health` has found them clean. They make `health` check hosts that it would otherwise skip.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::folders;
use crate::engine::plan::types::{Plan, PlannedCall};
use crate::procedures::health::leftovers::{LeftOnHost, is_clean};

fn path(cluster: &str) -> PathBuf {
    folders::file_of(cluster, &folders::state().join("touched"))
}

pub(crate) fn hosts(cluster: &str) -> BTreeSet<String> {
    let text = std::fs::read_to_string(path(cluster)).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

/// Adds the hosts of a plan that is about to be carried out.
pub(crate) fn add(plan: &Plan) {
    if plan.changes_anything() {
        let mut all = hosts(&plan.cluster.name);
        all.extend(plan.hosts().into_iter().map(str::to_owned));
        write(&plan.cluster.name, &all);
    }
}

/// Removes the hosts that a finished run took out of the cluster: they stay fenced, as they should, and `health` need not look at them again.
pub(super) fn forget_departed(plan: &Plan) {
    let calls = plan.steps.iter().flat_map(|step| &step.calls);
    let leaves = |call: &&PlannedCall| call.action.name == "service.stop" && call.action.with["disable"] == true;
    let gone: BTreeSet<&String> = calls.filter(leaves).filter_map(|call| call.host.as_ref()).collect();
    remove(&plan.cluster.name, |host| gone.contains(host));
}

/// Removes the hosts that were found clean.
pub(crate) fn forget_clean(cluster: &str, found: &[LeftOnHost]) {
    remove(cluster, |name| {
        let of = found.iter().find(|(host, _)| host == name);
        of.is_some_and(|(_, left)| left.as_ref().is_ok_and(is_clean))
    });
}

fn remove(cluster: &str, is_gone: impl Fn(&String) -> bool) {
    let before = hosts(cluster);
    let after: BTreeSet<String> = before.iter().filter(|host| !is_gone(host)).cloned().collect();
    if after != before {
        write(cluster, &after);
    }
}

/// A failure only makes `health` check less: leftovers on a host stay there.
fn write(cluster: &str, hosts: &BTreeSet<String>) {
    let text: String = hosts.iter().map(|host| format!("{host}\n")).collect();
    folders::try_replace(&path(cluster), (!hosts.is_empty()).then_some(text.as_bytes()));
}
