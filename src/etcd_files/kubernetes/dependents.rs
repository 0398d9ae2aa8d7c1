//! The fields that make Kubernetes delete an object or its storage when another object is missing.

use serde_json::Value as Json;

use super::object::{ClaimReference, MAGIC, Object};
use crate::etcd_files::key_value::push_varint;
use crate::etcd_files::proto;

/// The numbers of the fields `raw`, `metadata` and `ownerReferences`, each inside the previous one.
const OWNER_REFERENCES: [u64; 3] = [2, 1, 13];

impl Object {
    /// The claim of a bound PersistentVolume whose storage is erased when that claim is missing.
    pub fn find_claim_guarding_storage(&self) -> Option<ClaimReference> {
        let claim = self.claim_reference().filter(|claim| !claim.uid.is_empty())?;
        matches!(self.reclaim_policy()?.as_str(), "Delete" | "Recycle").then_some(claim)
    }
}

/// The stored value of an object without its owner references, if it is a readable object.
pub fn remove_owner_references(value: &[u8]) -> Option<Vec<u8>> {
    if let Some(envelope) = value.strip_prefix(MAGIC) {
        return Some([MAGIC, remove_field(envelope, &OWNER_REFERENCES)?.as_slice()].concat());
    }
    let mut json: Json = serde_json::from_slice(value).ok()?;
    json.get_mut("metadata")?.as_object_mut()?.remove("ownerReferences");
    serde_json::to_vec(&json).ok()
}

/// Removes a nested field from a protobuf message. All other fields keep their bytes.
fn remove_field(message: &[u8], path: &[u64]) -> Option<Vec<u8>> {
    let (wanted, inner) = path.split_first()?;
    let mut rest = message;
    let mut kept = Vec::with_capacity(message.len());
    while !rest.is_empty() {
        let start = rest;
        let tag = proto::take_varint(&mut rest)?;
        let length = match tag & 7 {
            0 => proto::take_varint(&mut rest).map(|_| 0)?,
            1 => 8,
            2 => usize::try_from(proto::take_varint(&mut rest)?).ok()?,
            5 => 4,
            _ => return None,
        };
        let (content, after) = rest.split_at_checked(length)?;
        rest = after;

        if tag != (wanted << 3) | 2 {
            kept.extend_from_slice(&start[..start.len() - rest.len()]);
        } else if !inner.is_empty() {
            let content = remove_field(content, inner)?;
            push_varint(&mut kept, tag);
            push_varint(&mut kept, content.len() as u64);
            kept.extend(content);
        }
    }
    Some(kept)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn field(number: u64, content: &[u8]) -> Vec<u8> {
        let mut field = Vec::new();
        push_varint(&mut field, (number << 3) | 2);
        push_varint(&mut field, content.len() as u64);
        field.extend_from_slice(content);
        field
    }

    fn claim(owners: usize) -> Vec<u8> {
        let owner = field(13, &field(4, &[b'u'; 100]));
        let metadata = [field(1, b"data"), b"\x38\x96\x01".to_vec(), owner.repeat(owners), field(14, b"hold")].concat();
        let raw = [field(1, &metadata), field(2, &field(13, b"not an owner"))].concat();
        let types = [field(1, b"v1"), field(2, b"PersistentVolumeClaim")].concat();
        [MAGIC.to_vec(), field(1, &types), field(2, &raw), field(3, b"")].concat()
    }

    #[test]
    fn only_the_owner_references_are_removed() {
        assert_eq!(Object::parse(&claim(2)).unwrap().metadata.owner_references.len(), 2);
        assert_eq!(remove_owner_references(&claim(2)), Some(claim(0)));
        assert_eq!(remove_owner_references(&claim(2)[..60]), None);
        assert_eq!(remove_owner_references(b"k8s:enc:aescbc:v1:key1:x"), None);

        let owned = json!({"kind": "K", "metadata": {"name": "a", "ownerReferences": [{"uid": "1"}]}});
        let stripped: Json =
            serde_json::from_slice(&remove_owner_references(owned.to_string().as_bytes()).unwrap()).unwrap();
        assert_eq!(stripped, json!({"kind": "K", "metadata": {"name": "a"}}));
    }
}
