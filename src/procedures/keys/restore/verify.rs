//! Checks that Kubernetes has kept the restored objects.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use super::handling::uid_of;
use super::list::{Difference, KeyChangeList, WrittenKeys};
use super::{MAX_REPORTED_KEYS, MAX_TXN_OPS, MemberClient, refused};
use crate::base::printable::escape_key;
use crate::etcd_files::keys::{DatabasePart, KeyValues};
use crate::etcd_files::kubernetes::Object;
use crate::op::CallError;
use crate::op::keys::DeletedAgain;

const WHAT: &str = "verify the restored objects";
/// The namespace controller waits 5 seconds before it deletes anything. The garbage collector is faster.
const DELAY: Duration = Duration::from_secs(10);

/// Waits for the controllers, and returns the written objects that are gone, terminating or recreated.
pub(super) async fn deleted_again(
    mut list: KeyChangeList,
    values: &KeyValues<'_, DatabasePart>,
    progress: &WrittenKeys,
    member: MemberClient<'_>,
) -> Result<DeletedAgain, CallError> {
    member.watch.line("Waiting 10s to verify that Kubernetes keeps the objects");
    tokio::time::sleep(DELAY).await;

    let unwritten: HashSet<u64> = progress.unwritten.iter().copied().collect();
    let mut found = DeletedAgain::default();
    loop {
        let mut expected = next_expected(&mut list, values, &unwritten)?;
        if expected.is_empty() {
            return Ok(found);
        }

        let keys: Vec<Vec<u8>> = expected.keys().cloned().collect();
        member
            .read(keys, 0, |key, _, content| {
                if expected.get(&key).is_some_and(|(_, uid)| is_kept(uid.as_deref(), content.value.expose())) {
                    expected.remove(&key);
                }
            })
            .await?;

        for (difference, _) in expected.into_values() {
            found.count += 1;
            if found.names.len() < MAX_REPORTED_KEYS {
                found.names.push(escape_key(&difference.key));
            }
            if let Some(owner) = difference.object.missing_owner
                && !found.missing_owners.contains(&owner)
                && found.missing_owners.len() < MAX_REPORTED_KEYS
            {
                found.missing_owners.push(owner);
            }
        }
    }
}

/// The objects to verify by key, each with its UID if that is readable.
type Expected = BTreeMap<Vec<u8>, (Difference, Option<String>)>;

fn next_expected(
    list: &mut KeyChangeList,
    values: &KeyValues<'_, DatabasePart>,
    unwritten: &HashSet<u64>,
) -> Result<Expected, CallError> {
    let mut expected = Expected::new();
    while expected.len() < MAX_TXN_OPS {
        let place = list.place();
        let Some(difference) = list.next_difference()? else { break };
        if let Some(revision) = difference.revision()
            && difference.object.verify
            && !unwritten.contains(&place)
        {
            let value = values.read_at_revision(revision, &difference.key).map_err(|damage| refused(WHAT, damage))?;
            expected.insert(difference.key.clone(), (difference, uid_of(&value)));
        }
    }
    Ok(expected)
}

/// An encrypted object counts as kept if its key exists.
fn is_kept(uid: Option<&str>, live: &[u8]) -> bool {
    Object::parse(live)
        .is_none_or(|live| live.metadata.deletion_time.is_none() && uid.is_none_or(|uid| uid == live.metadata.uid))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_recreated_or_terminating_object_is_not_kept() {
        let live = |uid: &str, deleted: Option<&str>| {
            let metadata = json!({"name": "a", "uid": uid, "deletionTimestamp": deleted});
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata}).to_string().into_bytes()
        };
        assert!(is_kept(Some("1"), &live("1", None)));
        assert!(!is_kept(Some("1"), &live("2", None)));
        assert!(!is_kept(Some("1"), &live("1", Some("2026-01-01T00:00:00Z"))));
        assert!(is_kept(None, b"k8s:enc:aescbc:v1:key1:x"));
    }
}
