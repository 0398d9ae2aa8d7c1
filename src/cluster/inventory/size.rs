//! Limits the size of an inventory after inheritance. Each cluster gets a copy of the defaults, and each host a copy
//! of its cluster's keys, so a small file can fill the memory.

use serde_json::Value;

use super::keys::{LOCATION, TEAM, has_key};

pub(super) const MAX_INHERITED_SIZE: usize = 64 << 20;
/// The estimated bytes per value, in addition to its text.
const VALUE_OVERHEAD: usize = 32;

/// The estimated bytes of all copies.
pub(super) fn estimate_inherited_size(root: &Value) -> usize {
    let defaults =
        estimate_size(&root["defaults"]) + TEAM.iter().map(|key| estimate_size(&root[key.name()])).sum::<usize>();
    let mut total: usize = 0;

    for (_, cluster) in root["clusters"].as_object().into_iter().flatten() {
        let keys = cluster.as_object().into_iter().flatten();
        let inherited = keys.filter(|(key, _)| !has_key(LOCATION, key));
        let own: usize = inherited.map(|(_, value)| estimate_size(value)).sum();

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

fn estimate_size(value: &Value) -> usize {
    let content = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(estimate_size).sum(),
        Value::Object(entries) => entries.iter().map(|(key, value)| key.len() + estimate_size(value)).sum(),
        _ => 0,
    };
    VALUE_OVERHEAD + content
}
