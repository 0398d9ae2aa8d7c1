//! `ObjectMeta`, which is the same in every kind.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::message::Message;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    pub name: String,
    /// `None`: the object is cluster-scoped.
    pub namespace: Option<String>,
    pub uid: String,
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    pub owner_references: Vec<OwnerReference>,
    pub finalizers: Vec<String>,
    pub creation_time: Option<Timestamp>,
    /// Set while the object is terminating.
    pub deletion_time: Option<Timestamp>,
}

/// The garbage collector deletes an object if none of its owners exists with this UID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnerReference {
    pub api_version: String,
    pub kind: String,
    pub name: String,
    pub uid: String,
    pub controller: bool,
}

impl Metadata {
    /// `None`: it is corrupt or has no name.
    pub(super) fn read(message: Message<'_>) -> Option<Self> {
        let name = message.text((1, "name"));
        (message.is_intact() && !name.is_empty()).then(|| Self {
            name,
            namespace: Some(message.text((3, "namespace"))).filter(|namespace| !namespace.is_empty()),
            uid: message.text((5, "uid")),
            labels: message.map((11, "labels")),
            annotations: message.map((12, "annotations")),
            owner_references: message.list((13, "ownerReferences")).into_iter().map(OwnerReference::read).collect(),
            finalizers: message.texts((14, "finalizers")),
            creation_time: message.time((8, "creationTimestamp")),
            deletion_time: message.time((9, "deletionTimestamp")),
        })
    }
}

impl OwnerReference {
    fn read(message: Message<'_>) -> Self {
        Self {
            api_version: message.text((5, "apiVersion")),
            kind: message.text((1, "kind")),
            name: message.text((3, "name")),
            uid: message.text((4, "uid")),
            controller: message.flag((6, "controller")),
        }
    }
}
