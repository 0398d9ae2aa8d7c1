//! Kubernetes objects in a backup: one object for `backups get`, and the counts by resource for `backups diff`.

use std::collections::BTreeMap;

use super::table::{Column, Table};
use super::text;
use crate::base::clock::rfc3339;
use crate::etcd_files::kubernetes::{KeyPath, Object};

/// The width of the column of field names.
const NAME_WIDTH: usize = 13;

/// The kind and metadata of an object, one field per line. Of a Secret or ConfigMap, only the keys and sizes are shown.
pub fn render_object(object: &Object, columns: usize) -> String {
    let metadata = &object.metadata;
    let mut fields =
        vec![("kind", format!("{} ({})", object.kind, object.api_version)), ("name", metadata.name.clone())];
    fields.extend(metadata.namespace.clone().map(|namespace| ("namespace", namespace)));
    fields.push(("UID", metadata.uid.clone()));
    fields.extend(metadata.creation_time.map(|time| ("created", rfc3339(time))));
    fields.extend(metadata.deletion_time.map(|time| ("terminating", rfc3339(time))));
    fields.extend(metadata.owner_references.iter().map(|owner| ("owner", format!("{} {}", owner.kind, owner.name))));
    fields.extend(metadata.finalizers.iter().map(|finalizer| ("finalizer", finalizer.clone())));
    fields.extend(metadata.labels.iter().map(|(key, value)| ("label", format!("{key}={value}"))));

    // Annotations such as kubectl's last applied configuration repeat the data of a Secret.
    let is_secret = object.is("", "Secret");
    fields.extend(metadata.annotations.iter().map(|(key, value)| {
        let annotation = if is_secret { key.clone() } else { format!("{key}={value}") };
        ("annotation", text::cut(&text::escape_line(&annotation), columns.saturating_sub(NAME_WIDTH)))
    }));

    fields.extend(object.cluster_ips().into_iter().map(|ip| ("cluster IP", ip)));
    let ports = object.node_ports().into_iter().chain(object.health_check_node_port());
    fields.extend(ports.map(|port| ("node port", port.to_string())));
    fields.extend(object.volume_name().map(|volume| ("volume", volume)));
    fields.extend(object.claim_reference().map(|claim| ("claim", format!("{}/{}", claim.namespace, claim.name))));
    let data = object.data_sizes().into_iter();
    fields.extend(data.map(|(key, size)| ("data", format!("{key} ({})", text::format_bytes(size as u64)))));

    render_fields(&fields)
}

/// An encrypted object. Only its key says what it is.
pub fn render_encrypted(path: Option<KeyPath<'_>>, provider: &str, key_name: &str) -> String {
    let mut fields = Vec::new();
    if let Some(path) = path {
        fields.extend([("resource", path.qualified_resource()), ("name", path.name.to_owned())]);
        fields.extend(path.namespace.map(|namespace| ("namespace", namespace.to_owned())));
    }
    fields.push(("encrypted", format!("with provider {provider}, key {key_name}")));
    render_fields(&fields)
}

fn render_fields(fields: &[(&str, String)]) -> String {
    let filled = fields.iter().filter(|(_, value)| !value.is_empty());
    filled.map(|(name, value)| format!("{name:<NAME_WIDTH$}{}\n", text::escape_line(value))).collect()
}

/// The numbers of added, changed and removed objects of each resource.
pub fn build_changes_table(by_resource: &BTreeMap<String, [u64; 3]>) -> Table {
    let mut table = Table::new([
        Column::Name("RESOURCE"),
        Column::Number("ADDED"),
        Column::Number("CHANGED"),
        Column::Number("REMOVED"),
    ]);
    for (resource, counts) in by_resource {
        table.row(std::iter::once(resource.clone()).chain(counts.iter().map(u64::to_string)));
    }
    table
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_secret_is_shown_without_its_data_or_control_characters() {
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "data": {"password": "aHVudGVyMg=="}, "metadata": {
            "name": "a\u{1b}[2J\nkind", "namespace": "shop", "labels": {"app": "web"}, "annotations": {"copy": "hunter2"},
        }});
        let shown = render_object(&Object::parse(secret.to_string().as_bytes()).unwrap(), 80);
        let expected = [
            "kind         Secret (v1)",
            "name         a\\u{1b}[2J\\nkind",
            "namespace    shop",
            "label        app=web",
            "annotation   copy",
            "data         password (7 B)",
        ];
        assert_eq!(shown.lines().collect::<Vec<_>>(), expected);
    }
}
