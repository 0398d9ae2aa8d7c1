//! Tells an edit of a value by a user from the updates that Kubernetes makes by itself.

use serde::{Deserialize, Serialize};

use super::key_path::REGISTRY;
use super::message::Message;
use super::object::{Body, Object};
use crate::etcd_files::proto::{self, FieldValue};

/// The numbers of `metadata` and `status` in protobuf.
const METADATA: u64 = 1;
const STATUS: u64 = 3;
/// The built-in kinds that have a status but may have no generation. In other such kinds, that field number has data.
const KINDS_WITH_STATUS: [&str; 10] = [
    "CertificateSigningRequest",
    "HorizontalPodAutoscaler",
    "Namespace",
    "Node",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "Pod",
    "ResourceQuota",
    "Service",
    "VolumeAttachment",
];
/// The Deployment controller writes this annotation together with the status.
const ROLLOUT_ANNOTATION: &str = "deployment.kubernetes.io/revision";
/// The beginnings of the field managers of the control plane.
const CONTROL_PLANE_MANAGERS: [&str; 6] =
    ["api-priority-and-fairness", "clusterrole-aggregation", "k3s", "kube-apiserver", "kube-controller", "kubelet"];

/// The digests by which two values of one key are compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edition {
    /// The whole value. For an object, its UID, labels, annotations and all fields except for the status.
    content: u64,
    /// The UID. 0: the value is not a readable object.
    identity: u64,
    /// The managed fields of users and of controllers. 0: there are none.
    users: u64,
    controllers: u64,
}

impl Edition {
    pub fn of(key: &[u8], value: &[u8]) -> Self {
        let object = if key.starts_with(REGISTRY.as_bytes()) { Object::parse(value) } else { None };
        object.map_or_else(|| Self::of_checksum(Self::checksum(value)), |object| Self::of_object(&object))
    }

    /// The length and the CRC of a value. The highest bit is 0.
    pub fn checksum(value: &[u8]) -> u64 {
        ((value.len() as u64 % (1 << 31)) << 32) | u64::from(crc32c::crc32c(value))
    }

    /// The edition of a value that is not a readable object.
    pub fn of_checksum(content: u64) -> Self {
        Self { content, ..Self::default() }
    }

    pub fn of_object(object: &Object) -> Self {
        let metadata = object.body.message().get((METADATA, "metadata"));
        let mut edition = Self {
            content: hash_content(object, metadata),
            identity: compute_stable_hash(&object.metadata.uid),
            ..Self::default()
        };
        let is_controlled = object.metadata.owner_references.iter().any(|owner| owner.controller);
        for entry in metadata.map_or_default(|metadata| metadata.list((17, "managedFields"))) {
            let manager = entry.text((1, "manager"));
            let is_user = if is_controlled {
                manager.starts_with("kubectl")
            } else {
                !CONTROL_PLANE_MANAGERS.iter().any(|name| manager.starts_with(name))
            };
            if entry.text((8, "subresource")) != "status" {
                // The API server reorders the entries, which does not change a sum.
                let sum = if is_user { &mut edition.users } else { &mut edition.controllers };
                *sum = sum.wrapping_add(match entry {
                    Message::Protobuf(bytes) => compute_stable_hash(bytes),
                    Message::Json(json) => compute_stable_hash(json.to_string()),
                });
            }
        }
        edition
    }

    pub fn has_content_of(self, other: Self) -> bool {
        self.content == other.content
    }

    /// Whether both are readable objects with the same UID.
    pub fn is_same_object(self, other: Self) -> bool {
        self.identity != 0 && self.identity == other.identity
    }

    /// Whether no user has changed the content between `earlier` and this edition.
    pub fn follows_from(self, earlier: Self) -> bool {
        let controller_wrote = self.controllers != earlier.controllers || (self.users == 0 && self.controllers != 0);
        self.has_content_of(earlier)
            || (self.is_same_object(earlier) && self.users == earlier.users && controller_wrote)
    }
}

/// A 64-bit hash that is the same in every process.
pub fn compute_stable_hash(bytes: impl AsRef<[u8]>) -> u64 {
    truncate_hash(&blake3::hash(bytes.as_ref()))
}

fn truncate_hash(hash: &blake3::Hash) -> u64 {
    hash.as_bytes().first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes))
}

fn hash_content(object: &Object, metadata: Option<Message<'_>>) -> u64 {
    let mut hasher = blake3::Hasher::new();
    let mut add = |name: &[u8], value: &[u8]| {
        for part in [name, value] {
            hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
        }
    };

    add(b"uid", object.metadata.uid.as_bytes());
    for (name, value) in object.metadata.labels.iter().chain(&object.metadata.annotations) {
        if name != ROLLOUT_ANNOTATION {
            add(name.as_bytes(), value.as_bytes());
        }
    }

    match &object.body {
        Body::Json(json) => {
            let fields = json.as_object().into_iter().flatten();
            for (name, value) in fields.filter(|(name, _)| !["metadata", "status"].contains(&name.as_str())) {
                add(name.as_bytes(), value.to_string().as_bytes());
            }
        }
        Body::Protobuf(bytes) => {
            let generation = metadata.map_or(0, |metadata| metadata.number((7, "generation")));
            add(b"generation", &generation.to_le_bytes());
            let has_status = generation > 0 || KINDS_WITH_STATUS.contains(&object.kind.as_str());
            for (number, value) in proto::fields(bytes).map_while(|field| field) {
                match value {
                    _ if number == METADATA || (number == STATUS && has_status) => {}
                    FieldValue::Bytes(value) => add(&number.to_le_bytes(), value),
                    FieldValue::Number(value) => add(&number.to_le_bytes(), &value.to_le_bytes()),
                    FieldValue::Other => {}
                }
            }
        }
    }
    truncate_hash(&hasher.finalize())
}
