//! Limits the size of an inventory after inheritance. Each cluster gets a copy of the defaults, and each host a copy
//! of its cluster's keys, so a small file can fill the memory.

use serde_json::Value;

use super::keys::{LOCATION, TEAM};

pub(super) const MAX_INHERITED_SIZE: usize = 64 << 20;
/// The estimated bytes per value, in addition to its text.
const VALUE_OVERHEAD: usize = 32;

/// The estimated bytes of all copies.
pub(super) fn measure_inherited(root: &Value) -> usize {
    let defaults = measure(&root["defaults"]) + TEAM.iter().map(|key| measure(&root[key.0])).sum::<usize>();
    let mut total: usize = 0;

    for (_, cluster) in root["clusters"].as_object().into_iter().flatten() {
        let keys = cluster.as_object().into_iter().flatten();
        let inherited = keys.filter(|(key, _)| LOCATION.iter().all(|own| own.0 != *key));
        let own: usize = inherited.map(|(_, value)| measure(value)).sum();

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

fn measure(value: &Value) -> usize {
    let content = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(measure).sum(),
        Value::Object(entries) => entries.iter().map(|(key, value)| key.len() + measure(value)).sum(),
        _ => 0,
    };
    VALUE_OVERHEAD + content
}
