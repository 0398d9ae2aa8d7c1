//! `backups` of a cluster: the backup store, its rules, encryption and copies.

use super::copies::read_off_site_targets;
use super::keep::read_keep_rules;
use super::keys;
use super::reader::{Fields, InventoryReader, Node};
use crate::base::encryption;
use crate::cluster::host::{Backups, Encrypt, FileBackups};

pub(super) fn read_backups<'a>(reader: &InventoryReader<'a>, fields: &Fields<'a>) -> Backups {
    let is_statefulset = fields.get("kubernetes").is_some();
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

    let files = read_file_backups(reader, &fields, is_statefulset);
    if let (Some(node), Some(files), None) = (fields.get("files"), &files, &recipients)
        && files.encrypt.to.is_empty()
        && node.value.get("to").is_none()
    {
        let hint = "name the keys: `encrypt: {to: age1…}` or `files: {to: age1…}`; `age-keygen -o FILE` makes one";
        reader.refuse_key(node, "host files contain private keys, so they must be encrypted", Some(hint.into()));
    }

    Backups {
        group: reader.read_key(&fields, "group", InventoryReader::parse_value),
        store: reader.read_key(&fields, "store", InventoryReader::read_local_path),
        keep: reader.read_key(&fields, "keep", |reader, node| Some(read_keep_rules(reader, node))).unwrap_or_default(),
        encrypt: Encrypt {
            to: recipients.unwrap_or_default(),
            identity: reader.read_key(&encrypt, "identity", InventoryReader::read_local_path),
        },
        files,
        copies: reader
            .read_key(&fields, "copies", |reader, node| Some(read_off_site_targets(reader, node)))
            .unwrap_or_default(),
    }
}

/// Accepts `true`, `false` or a mapping.
fn read_file_backups<'a>(
    reader: &InventoryReader<'a>,
    backups: &Fields<'a>,
    is_statefulset: bool,
) -> Option<FileBackups> {
    let node = backups.get("files")?;
    if !node.value.is_object() && reader.read_boolean(node) != Some(true) {
        return None;
    }

    if is_statefulset {
        // A default is meant for the clusters that have hosts.
        if !node.pointer.starts_with("/defaults/") {
            let hint = "remove `files`, and back up the Secrets of the StatefulSet with Kubernetes";
            reader.refuse_key(node, "a StatefulSet has no host files", Some(hint.into()));
        }
        return None;
    }

    reader.record_origin(backups, "files", node);
    if !node.value.is_object() {
        return Some(FileBackups::default());
    }

    let fields = reader.read_section(backups, "files", keys::FILES);
    let to = reader.read_key(&fields, "to", |reader, node| Some(read_recipients(reader, node)));
    let identity = reader.read_key(&fields, "identity", InventoryReader::read_local_path);
    let paths = reader.read_key(&fields, "paths", |reader, node| Some(read_host_paths(reader, node)));
    Some(FileBackups { encrypt: Encrypt { to: to.unwrap_or_default(), identity }, paths: paths.unwrap_or_default() })
}

fn read_host_paths<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Vec<String> {
    reader.read_list(node).iter().filter_map(|item| reader.read_host_path(item)).collect()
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
