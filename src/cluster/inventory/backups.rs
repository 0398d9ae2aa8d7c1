//! `backups` of a cluster: the backup store, its rules, encryption and copies.

use super::copies::read_off_site_targets;
use super::keep::read_keep_rules;
use super::keys;
use super::reader::{Fields, InventoryReader, Node};
use crate::base::encryption;
use crate::cluster::host::{Backups, Encrypt};

pub(super) fn read_backups<'a>(reader: &InventoryReader<'a>, fields: &Fields<'a>) -> Backups {
    let fields = reader.read_section(fields, "backups", keys::BACKUPS);
    let encrypt = reader.read_section(&fields, "encrypt", keys::ENCRYPT);
    let recipients = reader.read_key(&encrypt, "to", |reader, node| Some(read_recipients(reader, node)));

    if let (Some(node), None) = (fields.get("copies"), &recipients) {
        let hint = "name the keys: `encrypt: {to: age1…}`; `age-keygen -o FILE` makes one";
        reader.refuse_key(node, "copies leave this machine, so backups must be encrypted", Some(hint.into()));
    }
    if let (Some(node), None) = (fields.get("group"), fields.get("store")) {
        let hint = "name a directory that all accounts can reach: `store: /var/backups/etcdops`";
        reader.refuse_key(
            node,
            "the default backup store is in a home directory, and cannot be shared",
            Some(hint.into()),
        );
    }

    Backups {
        group: reader.read_key(&fields, "group", InventoryReader::parse_value),
        store: reader.read_key(&fields, "store", InventoryReader::read_local_path),
        keep: reader.read_key(&fields, "keep", |reader, node| Some(read_keep_rules(reader, node))).unwrap_or_default(),
        encrypt: Encrypt {
            to: recipients.unwrap_or_default(),
            identity: reader.read_key(&encrypt, "identity", InventoryReader::read_local_path),
        },
        copies: reader
            .read_key(&fields, "copies", |reader, node| Some(read_off_site_targets(reader, node)))
            .unwrap_or_default(),
    }
}

fn read_recipients<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Vec<String> {
    let items = if node.value.is_string() { vec![node.clone()] } else { reader.read_list(node) };
    if items.is_empty() && node.value.is_array() {
        reader.refuse(
            node,
            "the list of recipients is empty",
            Some("take `encrypt` out to store backups as they are".into()),
        );
    }
    items.iter().filter_map(|item| read_recipient(reader, item)).collect()
}

/// A public key, or the path of a file that lists some.
fn read_recipient<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<String> {
    let text = reader.read_text(node)?;
    if text.starts_with("AGE-SECRET-KEY-") {
        let hint = "write the public key, which begins with age1: age-keygen -y FILE prints it";
        reader.refuse(node, "this is a private key", Some(hint.into()));
        return None;
    }
    if !encryption::is_key(&text) {
        return reader.read_local_path(node).map(|path| path.display().to_string());
    }
    if let Err(reason) = encryption::check_key(&text) {
        reader.refuse(node, reason, None);
        return None;
    }
    Some(text)
}
