//! An object as input for `kubectl apply`.

use serde_json::{Map, Value as Json, json};

use super::message::{Field, Message};
use super::object::{Body, Object};
use crate::base::frame::{decode_base64, encode_base64};

/// kubectl's copy of an earlier manifest, which the next `kubectl apply` replaces.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// CRDs and APIServices are stored in these versions, which kube-apiserver no longer accepts from clients.
const STORAGE_ONLY: [&str; 2] = ["apiextensions.k8s.io/v1beta1", "apiregistration.k8s.io/v1beta1"];
const DATA: Field = (2, "data");
const BINARY_DATA: Field = (3, "binaryData");

impl Object {
    /// The object without its status. Of its metadata, only the name, namespace, labels and annotations remain.
    ///
    /// `None`: converting it needs the schema of its kind.
    pub fn to_manifest(&self) -> Option<Json> {
        let message = self.body.message();
        let fields: Vec<(&str, Json)> = match &self.body {
            _ if STORAGE_ONLY.contains(&self.api_version.as_str()) => return None,
            Body::Json(json) => {
                let all = json.as_object()?.iter().map(|(name, value)| (name.as_str(), value));
                let kept = all.filter(|(name, _)| !["apiVersion", "kind", "metadata", "status"].contains(name));
                kept.map(|(name, value)| (name, value.clone())).collect()
            }
            Body::Protobuf(_) if self.is("", "Secret") => convert_secret(message),
            Body::Protobuf(_) if self.is("", "ConfigMap") => convert_config_map(message),
            Body::Protobuf(_) => return None,
        };

        let mut annotations = self.metadata.annotations.clone();
        annotations.remove(LAST_APPLIED);
        let metadata = to_json_object(drop_empty_fields([
            ("name", json!(self.metadata.name)),
            ("namespace", json!(self.metadata.namespace)),
            ("labels", json!(self.metadata.labels)),
            ("annotations", json!(annotations)),
        ]));
        let head = [("apiVersion", json!(self.api_version)), ("kind", json!(self.kind)), ("metadata", metadata)];
        Some(to_json_object(head.into_iter().chain(fields)))
    }

    /// The keys of a Secret or ConfigMap, each with the size of its value in bytes.
    pub fn data_sizes(&self) -> Vec<(String, usize)> {
        let fields: &[(Field, bool)] = match (self.group(), self.kind.as_str()) {
            ("", "Secret") => &[(DATA, true)],
            ("", "ConfigMap") => &[(DATA, false), (BINARY_DATA, true)],
            _ => &[],
        };
        let mut sizes = Vec::new();
        for (field, is_binary) in fields {
            let is_base64 = *is_binary && matches!(self.body, Body::Json(_));
            for (key, value) in self.body.message().entries(*field) {
                let decoded = if is_base64 { decode_base64(value) } else { None };
                sizes.push((key, decoded.map_or(value.len(), |bytes| bytes.len())));
            }
        }
        sizes
    }
}

fn convert_secret(message: Message<'_>) -> Vec<(&'static str, Json)> {
    drop_empty_fields([
        ("type", json!(message.text((3, "type")))),
        ("immutable", json!(message.flag((5, "immutable")))),
        ("data", Json::Object(encode_entries(message, DATA))),
    ])
}

fn convert_config_map(message: Message<'_>) -> Vec<(&'static str, Json)> {
    let mut data = Map::new();
    let mut binary_data = encode_entries(message, BINARY_DATA);
    for (key, value) in message.entries(DATA) {
        // A protobuf client can store any bytes in `data`, but YAML cannot.
        match std::str::from_utf8(value) {
            Ok(text) => data.insert(key, json!(text)),
            Err(_) => binary_data.insert(key, json!(encode_base64(value))),
        };
    }
    drop_empty_fields([
        ("immutable", json!(message.flag((4, "immutable")))),
        ("data", Json::Object(data)),
        ("binaryData", Json::Object(binary_data)),
    ])
}

fn encode_entries(message: Message<'_>, field: Field) -> Map<String, Json> {
    message.entries(field).into_iter().map(|(key, value)| (key, json!(encode_base64(value)))).collect()
}

fn drop_empty_fields<const N: usize>(fields: [(&'static str, Json); N]) -> Vec<(&'static str, Json)> {
    let empty = [Json::Null, json!(false), json!(""), json!({})];
    fields.into_iter().filter(|(_, value)| !empty.contains(value)).collect()
}

fn to_json_object<'f>(fields: impl IntoIterator<Item = (&'f str, Json)>) -> Json {
    Json::Object(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}
