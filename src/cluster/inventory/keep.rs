//! The `keep` rules of an inventory.

use super::keys;
use super::reader::{InventoryReader, Node};
use crate::cluster::host::Keep;

pub(super) fn keep<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Keep {
    let rules = reader.fields(node, keys::KEEP);
    let count = |key| reader.count(rules.get(key)?);
    Keep {
        last: count("last"),
        hourly: count("hourly"),
        daily: count("daily"),
        weekly: count("weekly"),
        monthly: count("monthly"),
    }
}
