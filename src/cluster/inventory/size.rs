//! Limits the size of an inventory after inheritance. Each cluster gets a copy of the defaults, and each host a copy
//! of its cluster's keys, so a small file can fill the memory.

use serde_json::Value;

use super::keys::{LOCATION, TEAM, has_key};
use crate::base::size::estimate_memory;

pub(super) const MAX_INHERITED_SIZE: usize = 64 << 20;

/// The estimated bytes of all copies.
pub(super) fn estimate_inherited_size(root: &Value) -> usize {
    let defaults =
        estimate_memory(&root["defaults"]) + TEAM.iter().map(|key| estimate_memory(&root[key.name()])).sum::<usize>();
    let mut total: usize = 0;

    for (_, cluster) in root["clusters"].as_object().into_iter().flatten() {
        let keys = cluster.as_object().into_iter().flatten();
        let inherited = keys.filter(|(key, _)| !has_key(LOCATION, key));
        let own: usize = inherited.map(|(_, value)| estimate_memory(value)).sum();

        let copies = 1 + count_items(&cluster["hosts"]).max(count_items(&cluster["endpoints"]));
        total = total.saturating_add((defaults + own).saturating_mul(copies));
    }
    total
}

fn count_items(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.len(),
        Value::Object(entries) => entries.len(),
        Value::String(list) => list.split(',').count(),
        _ => 0,
    }
}
