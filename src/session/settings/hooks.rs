//! The hooks of the inventory, for a command that needs no cluster.

use std::collections::{BTreeMap, BTreeSet};

use super::choose::{load_inventory, select_cluster};
use super::{GlobalOptions, ProcessEnv};
use crate::cluster::hooks::HookPoint;

/// The points of each runbook that the selected cluster uses as a hook. If none is selected, all clusters count. An
/// inventory that cannot be read has no hooks.
pub fn find_hooks(global: &GlobalOptions, process_env: &ProcessEnv) -> BTreeMap<String, BTreeSet<HookPoint>> {
    let Ok(loaded) = load_inventory(global, process_env) else { return BTreeMap::new() };
    if loaded.inventory.clusters.iter().all(|entry| entry.config.hooks.is_empty()) {
        return BTreeMap::new();
    }

    let clusters = match select_cluster(global, process_env, &loaded, None) {
        Ok(selected) => vec![selected.entry],
        Err(_) => loaded.inventory.clusters.clone(),
    };

    let mut hooks: BTreeMap<String, BTreeSet<HookPoint>> = BTreeMap::new();
    for (point, names) in clusters.iter().flat_map(|entry| &entry.config.hooks) {
        for name in names {
            hooks.entry(name.clone()).or_default().insert(*point);
        }
    }
    hooks
}
