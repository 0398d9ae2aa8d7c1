//! The keys of a cluster in a StatefulSet.

use std::path::{Path, PathBuf};

use super::keys;
use super::reader::{Fields, InventoryReader, Node};
use crate::cluster::statefulset::{ObjectKey, StatefulSet, check_object_name};

/// Returns `Some` if the cluster has the key `kubernetes`, even if its content is reported as invalid.
pub(super) fn read_statefulset<'a>(reader: &InventoryReader<'a>, cluster: &Fields<'a>) -> Option<StatefulSet> {
    let node = cluster.get("kubernetes")?;
    for key in ["endpoints", "discovery_srv", "hosts"] {
        if let Some(other) = cluster.get(key) {
            let hint = "remove it, because the pods are read from the StatefulSet".to_owned();
            reader.refuse_key(other, format!("`{key}` conflicts with `kubernetes`"), Some(hint));
        }
    }

    let fields = reader.read_section(cluster, "kubernetes", keys::KUBERNETES);
    for key in ["context", "namespace", "statefulset"] {
        if fields.get(key).is_none() && node.value.is_object() {
            let hint = (key == "context").then(|| "to list the contexts: kubectl config get-contexts".to_owned());
            reader.refuse_key(node, format!("the key `{key}` is missing"), hint);
        }
    }

    let read_name = |key| {
        reader.read_key(&fields, key, |reader, node| {
            let name = reader.read_text(node)?;
            if let Err(reason) = check_object_name(&name) {
                reader.refuse(node, reason, None);
                return None;
            }
            Some(name)
        })
    };
    let kubeconfig = reader.read_key(&fields, "kubeconfig", |reader, node| {
        let files = if node.value.is_array() { reader.read_list(node) } else { vec![node.clone()] };
        Some(files.iter().filter_map(|file| reader.read_local_path(file)).collect())
    });

    Some(StatefulSet {
        context: reader.read_key(&fields, "context", InventoryReader::read_text).unwrap_or_default(),
        kubeconfig: kubeconfig.unwrap_or_default(),
        namespace: read_name("namespace").unwrap_or_default(),
        name: read_name("statefulset").unwrap_or_default(),
        container: read_name("container"),
        uses_auto_tls: false,
    })
}

/// Reads the path of a local file. In a cluster with the key `kubernetes`, it may refer to a Secret or a
/// ConfigMap instead.
pub(super) fn read_file_or_secret<'a>(
    reader: &InventoryReader<'a>,
    cluster: &Fields<'a>,
    node: &Node<'a>,
) -> Option<PathBuf> {
    let text = node.value.as_str().filter(|_| cluster.get("kubernetes").is_some());
    match text.and_then(|text| ObjectKey::from_path(Path::new(text))) {
        Some(Ok(key)) => Some(key.to_path()),
        Some(Err(reason)) => {
            reader.refuse(node, reason, None);
            None
        }
        None => reader.read_local_path(node),
    }
}
