//! Reads what a request to the v3 store says about leases.

use std::collections::BTreeSet;

use super::super::leased::{find_patroni_prefix, may_be_lock};
use super::super::proto::{FieldValue, fields, read_bytes, read_number};

/// The deepest nesting of transactions that is followed.
pub(super) const MAX_DEPTH: u8 = 8;

/// The ID in the header of a request, or 0.
pub(super) fn read_request_id(request: &[u8]) -> u64 {
    read_bytes(request, 100).and_then(|header| read_number(header, 1)).unwrap_or(0)
}

/// Adds each lease that the request grants or uses, with the key if that may be a lock, or else with an empty key. A key
/// that may limit Patroni's candidates is added with the lease 0.
pub(super) fn collect_leases(request: &[u8], found: &mut BTreeSet<(String, u64)>) {
    for (field, message) in nested_messages(request) {
        match field {
            4 => collect_from_put(message, found),
            6 => collect_from_transaction(message, MAX_DEPTH, found),
            8 => found.extend(read_number(message, 2).map(|lease| (String::new(), lease))),
            _ => {}
        }
    }
}

pub(super) fn nested_messages(message: &[u8]) -> impl Iterator<Item = (u64, &[u8])> {
    fields(message).map_while(|field| field).filter_map(|field| match field {
        (number, FieldValue::Bytes(bytes)) => Some((number, bytes)),
        _ => None,
    })
}

fn collect_from_put(message: &[u8], found: &mut BTreeSet<(String, u64)>) {
    let lease = read_number(message, 3).unwrap_or(0);
    if let Some(key) = read_bytes(message, 1).filter(|key| lease != 0 || find_patroni_prefix(key).is_some()) {
        let key = String::from_utf8_lossy(key);
        let is_needed = lease == 0 || may_be_lock(&key, lease);
        found.insert((if is_needed { key.into_owned() } else { String::new() }, lease));
    }
}

/// Both branches count, because the outcome is not known.
fn collect_from_transaction(message: &[u8], depth: u8, found: &mut BTreeSet<(String, u64)>) {
    let operations = nested_messages(message).filter(|(field, _)| matches!(field, 2 | 3));
    for (field, inner) in operations.flat_map(|(_, operation)| nested_messages(operation)) {
        match field {
            2 => collect_from_put(inner, found),
            4 if depth > 0 => collect_from_transaction(inner, depth - 1, found),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn grants_and_leased_puts_are_found_also_in_transactions() {
        let requests: [&[u8]; 5] = [
            b"\x22\x07\x0a\x05/sync",
            b"\x42\x04\x08\x1e\x10\x07",
            b"\x22\x05\x0a\x01a\x18\x07",
            b"\x22\x03\x0a\x01b",
            b"\x32\x0b\x12\x09\x12\x07\x0a\x03c/8\x18\x08",
        ];
        let mut found = super::BTreeSet::new();
        for request in requests {
            super::collect_leases(request, &mut found);
        }
        assert_eq!(found, [("/sync".to_owned(), 0), (String::new(), 7), ("c/8".to_owned(), 8)].into());
    }
}
