//! The `keep` rules of an inventory.

use super::keys;
use super::reader::{InventoryReader, Node};
use crate::cluster::host::Keep;

pub(super) fn read_keep_rules<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Keep {
    let rules = reader.read_fields(node, keys::KEEP);
    let count = |key| reader.read_count(rules.get(key)?);
    Keep {
        last: count("last"),
        hourly: count("hourly"),
        daily: count("daily"),
        weekly: count("weekly"),
        monthly: count("monthly"),
    }
}
