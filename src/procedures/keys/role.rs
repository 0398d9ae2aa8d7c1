//! Classifies objects by their keys, which are readable even if the values are encrypted.

use crate::base::printable::escape_key;
use crate::etcd_files::kubernetes::{KeyPath, Value};

const EXTENSIONS: &str = "apiextensions.k8s.io";
/// The label of the APIServices that the API server registers by itself.
const AUTOMANAGED: &str = "kube-aggregator.kubernetes.io/automanaged";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Namespace,
    /// A CustomResourceDefinition.
    Definition,
    Volume,
    Claim,
    /// A custom resource.
    Custom,
    /// It makes a controller create other objects.
    Workload,
    /// It is usually owned by a workload.
    Intermediate,
    Pod,
    Service,
    Account,
    /// A ConfigMap or a Secret.
    Data,
    Other,
}

impl Role {
    pub(super) fn of(key: &[u8]) -> Self {
        let Some(path) = KeyPath::parse(key) else { return Self::Other };
        match (path.group, path.resource) {
            (Some(EXTENSIONS), _) => Self::Definition,
            (None, "namespaces") => Self::Namespace,
            (None, "persistentvolumes") => Self::Volume,
            (None, "persistentvolumeclaims") => Self::Claim,
            (None, "deployments" | "statefulsets" | "daemonsets" | "cronjobs" | "replicationcontrollers") => {
                Self::Workload
            }
            (None, "replicasets" | "jobs" | "controllerrevisions") => Self::Intermediate,
            (None, "pods") => Self::Pod,
            (None, "services") => Self::Service,
            (None, "serviceaccounts") => Self::Account,
            (None, "configmaps" | "secrets") => Self::Data,
            (Some("apiregistration.k8s.io") | None, _) => Self::Other,
            (Some(_), _) => Self::Custom,
        }
    }
}

/// The name of a built-in resource. It is empty for any other key.
pub(super) fn built_in(key: &[u8]) -> &str {
    KeyPath::parse(key).filter(|path| path.group.is_none()).map_or("", |path| path.resource)
}

/// Whether Kubernetes creates and deletes such objects by itself, without a loss of data.
pub(super) fn is_derived(key: &[u8], is_owned: bool) -> bool {
    match built_in(key) {
        "endpoints" | "events" | "leases" => true,
        "pods" | "replicasets" | "jobs" | "controllerrevisions" | "endpointslices" => is_owned,
        _ => false,
    }
}

/// Whether Kubernetes creates this object in every namespace.
pub(super) fn is_default(key: &[u8]) -> bool {
    let name = KeyPath::parse(key).map_or("", |path| path.name);
    matches!((built_in(key), name), ("serviceaccounts", "default") | ("configmaps", "kube-root-ca.crt"))
}

/// Whether Kubernetes may replace the object under this key by itself.
pub(super) fn is_replaceable(key: &[u8]) -> bool {
    is_derived(key, true) || is_default(key)
}

/// Whether Kubernetes changes and deletes this value as part of its normal work.
pub(super) fn is_housekeeping(key: &[u8], value: &Value) -> bool {
    let (is_owned, is_registered) = match value {
        Value::Object(object) => {
            (!object.metadata.owner_references.is_empty(), object.metadata.labels.contains_key(AUTOMANAGED))
        }
        Value::Encrypted { .. } => (true, false),
        Value::Other => (false, false),
    };
    is_registered
        || is_derived(key, is_owned)
        || matches!(built_in(key), "certificatesigningrequests" | "ipaddresses" | "ranges" | "volumeattachments")
        || key == b"compact_rev_key"
}

/// The key of the CRD of a custom resource.
pub(super) fn definition_of(key: &[u8]) -> Option<String> {
    let path = KeyPath::parse(key).filter(|_| Role::of(key) == Role::Custom)?;
    Some(format!("/registry/{EXTENSIONS}/customresourcedefinitions/{}", path.qualified_resource()))
}

/// The keys of the namespace and the CRD whose deletion also deletes this object.
pub(super) fn containers_of(key: &[u8]) -> Vec<String> {
    let namespace = KeyPath::parse(key).and_then(|path| path.namespace);
    namespace.map(|name| format!("/registry/namespaces/{name}")).into_iter().chain(definition_of(key)).collect()
}

/// The object as kubectl takes it: `secrets/token`, `namespace/shop`.
pub(super) fn kubectl_name(key: &[u8]) -> String {
    let Some(path) = KeyPath::parse(key) else { return escape_key(key) };
    let resource = match Role::of(key) {
        Role::Namespace => "namespace".to_owned(),
        Role::Definition => "crd".to_owned(),
        Role::Volume => "pv".to_owned(),
        Role::Claim => "pvc".to_owned(),
        _ => path.qualified_resource(),
    };
    escape_key(format!("{resource}/{}", path.name).as_bytes())
}

/// `secrets/token in shop`
pub(super) fn describe(key: &[u8]) -> String {
    match KeyPath::parse(key).and_then(|path| path.namespace) {
        Some(namespace) => format!("{} in {}", kubectl_name(key), escape_key(namespace.as_bytes())),
        None => kubectl_name(key),
    }
}
