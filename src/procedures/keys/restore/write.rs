//! Writes a list of differences to the cluster. A transaction is carried out only if none of its keys has changed since the comparison.

use std::collections::HashMap;
use std::time::Duration;

use tokio::task::block_in_place;

use super::batch::{self, ListedWrite};
use super::handling::{Handling, OnChange, uid_of};
use super::list::{KeyChangeList, WrittenKeys};
use super::{KeyRestorer, MAX_REPORTED_KEYS, MemberClient, is_too_large, refused, undo, verify};
use crate::base::printable::escape_key;
use crate::etcd_files::keys::KeyValues;
use crate::etcd_files::kubernetes::Edition;
use crate::op::keys::{KeyWrite, KeysRestored, RestoreKeys};
use crate::op::{BackupStoreResponse, CallError, EtcdOp, EtcdResponse, Fault, THIS_MACHINE};

const WHAT: &str = "write keys";
/// The number of refused transactions after which an object that keeps changing is no longer retried.
const RETRIES: usize = 50;

impl KeyRestorer<'_> {
    pub(super) async fn write(
        self,
        restore: &RestoreKeys,
        member: MemberClient<'_>,
    ) -> Result<BackupStoreResponse, CallError> {
        let dir = self.list_dir(&restore.run);
        let mut progress = KeyChangeList::progress(&dir);
        if progress.complete {
            return Ok(BackupStoreResponse::KeysRestored(progress.restored));
        }

        let mut list = self.list_of(restore)?;
        if list.digest()? != restore.list_digest {
            let reason = "the list of its keys has changed since the plan; no key was written now: compare again with etcdops restore-keys";
            return Err(refused(WHAT, reason));
        }

        // The list has the revision of each value.
        let source = block_in_place(|| self.find_source(&restore.backup, restore.undo, WHAT))?;
        let in_chain = match source.chain {
            Some(_) => Some(self.list_of(restore)?.find_last_revision()?).filter(|last| source.needs_chain_for(*last)),
            None => None,
        };
        let (stored, _plain) = block_in_place(|| self.0.database(&source, in_chain))?;
        let values = KeyValues::open(&stored).map_err(|damage| refused(WHAT, damage))?;
        if progress.place > 0 {
            list.go_to(progress.place)?;
        } else {
            let all = self.list_of(restore)?;
            Box::pin(undo::save(self.0, &restore.run, all, &values, member)).await?;
        }

        while progress.restored.stopped_at.is_none() {
            let writes = batch::next(&mut list, &values)?;
            let Some(first) = writes.first() else { break };
            if let Some(seconds) = first.object.wait {
                tokio::time::sleep(Duration::from_secs(seconds)).await;
            }
            let bytes: usize = writes.iter().map(ListedWrite::bytes).sum();
            progress.verify |= writes.iter().any(|write| write.object.verify);
            Box::pin(write(member, writes, Oversized::Fail, &mut progress)).await?;

            progress.place = list.place();
            progress.bytes = restore.bytes.min(progress.bytes + bytes as u64);
            KeyChangeList::keep(&dir, &progress)?;
            member.watch.bytes(progress.bytes, Some(restore.bytes));
        }

        if progress.verify && progress.restored.stopped_at.is_none() {
            let all = self.list_of(restore)?;
            let deleted = Box::pin(verify::deleted_again(all, &values, &progress, member)).await?;
            progress.restored.deleted_again = deleted;
        }

        progress.complete = true;
        KeyChangeList::keep(&dir, &progress)?;
        list.remove();
        Ok(BackupStoreResponse::KeysRestored(progress.restored))
    }

    fn list_of(self, restore: &RestoreKeys) -> Result<KeyChangeList, CallError> {
        self.open_list(&restore.run, &restore.list_digest)?.ok_or_else(|| {
            let reason = "the list of its keys is not on this machine, or was removed; no key was written now: compare again with etcdops restore-keys";
            CallError::new(Fault::Missing, WHAT, THIS_MACHINE, reason)
        })
    }
}

impl MemberClient<'_> {
    /// Applies the writes whose keys are at the expected revision, and skips those that are too large for the cluster.
    pub(crate) async fn write_unchanged(self, writes: Vec<KeyWrite>) -> Result<(), CallError> {
        let listed = writes.into_iter().map(|write| ListedWrite { write, object: Handling::default(), place: 0 });
        let mut transaction = Vec::new();
        let mut bytes = 0;
        let mut progress = WrittenKeys::default();
        for next in listed {
            if bytes + next.bytes() > batch::BYTES_AT_ONCE {
                write(self, std::mem::take(&mut transaction), Oversized::Skip, &mut progress).await?;
                bytes = 0;
            }
            bytes += next.bytes();
            transaction.push(next);
        }
        write(self, transaction, Oversized::Skip, &mut progress).await
    }
}

/// What happens to a key that exceeds `--max-request-bytes`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Oversized {
    Fail,
    Skip,
}

/// Writes the keys that have not changed since the comparison. A key that already has the wanted value was written before, by this run
/// or by others.
async fn write(
    member: MemberClient<'_>,
    writes: Vec<ListedWrite>,
    oversized: Oversized,
    progress: &mut WrittenKeys,
) -> Result<(), CallError> {
    let mut groups = vec![writes];
    let mut refusals = 0;
    while let Some(mut writes) = groups.pop() {
        if writes.is_empty() {
            continue;
        }

        let op = EtcdOp::WriteKeys(writes.iter().map(|listed| listed.write.clone()).collect());
        match member.request(&op).await {
            Ok(EtcdResponse::Written(true)) => {
                for write in &writes {
                    count(write, &mut progress.restored);
                }
            }
            Ok(EtcdResponse::Written(false)) => {
                refusals += 1;
                let current = current(member, &writes).await?;
                let (remaining, stops) = remaining(writes, current, refusals <= RETRIES, progress);
                if stops {
                    groups.clear();
                }
                groups.push(remaining);
            }
            Ok(_) => return Err(member.unexpected_response(WHAT)),
            Err(error) if is_too_large(&error) && writes.len() > 1 => {
                let rest = writes.split_off(writes.len() / 2);
                groups.extend([rest, writes]);
            }
            Err(error) if is_too_large(&error) && oversized == Oversized::Skip => {}
            Err(error) if is_too_large(&error) => {
                let reason = format!(
                    "{}: the value of {} is longer than what this cluster takes (--max-request-bytes)",
                    error.message,
                    escape_key(&writes[0].write.key)
                );
                return Err(CallError { message: reason, ..error });
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn count(listed: &ListedWrite, restored: &mut KeysRestored) {
    match listed.write.value {
        Some(_) if listed.object.reserve => {}
        Some(_) => restored.written += 1,
        None => restored.deleted += 1,
    }
}

/// The state of a key after a transaction was refused.
#[derive(Default)]
struct CurrentKey {
    modified: u64,
    leased: bool,
    has_wanted_value: bool,
    uid: Option<String>,
    edition: Edition,
}

async fn current(member: MemberClient<'_>, writes: &[ListedWrite]) -> Result<HashMap<Vec<u8>, CurrentKey>, CallError> {
    let keys = writes.iter().map(|listed| listed.write.key.clone()).collect();
    let mut now = HashMap::new();
    member
        .read(keys, 0, |key, modified, content| {
            let listed = writes.iter().find(|listed| listed.write.key == key);
            let has_wanted_value = listed.and_then(|listed| listed.write.value.as_ref()) == Some(&content.value);
            let uid = uid_of(content.value.expose());
            let edition = Edition::of(&key, content.value.expose());
            now.insert(key, CurrentKey { modified, leased: content.leased, has_wanted_value, uid, edition });
        })
        .await?;
    Ok(now)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// The write is sent again, for the current revision of its key.
    Retry,
    Done,
    Changed,
}

fn outcome(listed: &ListedWrite, current: &CurrentKey, may_follow: bool) -> Outcome {
    let write = &listed.write;
    let object = &listed.object;
    if current.modified == write.expected_revision && !(current.leased && write.unless_leased) {
        return Outcome::Retry;
    }
    // A leased key is not restored, whatever its value: it is deleted when the lease expires.
    if current.leased {
        return Outcome::Changed;
    }
    if current.has_wanted_value {
        return Outcome::Done;
    }

    let is_unedited = object.edition.is_none_or(|observed| current.edition.follows_from(observed));
    let is_followed = object.follow && current.uid.is_some() && current.uid == object.uid && is_unedited;
    if may_follow && (is_followed || object.on_change == OnChange::Overwrite) {
        return Outcome::Retry;
    }

    // An interrupted attempt wrote the object, and a controller has updated it since.
    let value = write.value.as_ref().map(|value| value.expose().as_slice());
    let wanted = value.and_then(uid_of);
    let is_added = wanted.is_some() && wanted == current.uid && wanted != object.uid;
    let is_reverted =
        object.edition.and(value).is_some_and(|value| current.edition.has_content_of(Edition::of(&write.key, value)));
    if is_added || is_reverted { Outcome::Done } else { Outcome::Changed }
}

/// The writes to send again, and whether all later writes must be dropped.
fn remaining(
    writes: Vec<ListedWrite>,
    mut now: HashMap<Vec<u8>, CurrentKey>,
    may_follow: bool,
    progress: &mut WrittenKeys,
) -> (Vec<ListedWrite>, bool) {
    let mut remaining = Vec::new();
    for mut listed in writes {
        let absent = CurrentKey { has_wanted_value: listed.write.value.is_none(), ..CurrentKey::default() };
        let current = now.remove(&listed.write.key).unwrap_or(absent);
        match outcome(&listed, &current, may_follow) {
            Outcome::Retry => {
                listed.write.expected_revision = current.modified;
                remaining.push(listed);
            }
            Outcome::Done => count(&listed, &mut progress.restored),
            Outcome::Changed => {
                skip(&listed, progress);
                if listed.object.on_change == OnChange::Stop {
                    return (remaining, true);
                }
            }
        }
    }
    (remaining, false)
}

fn skip(listed: &ListedWrite, progress: &mut WrittenKeys) {
    if listed.object.verify {
        progress.unwritten.push(listed.place);
    }

    let restored = &mut progress.restored;
    let key = escape_key(&listed.write.key);
    match listed.object.on_change {
        OnChange::Stop => restored.stopped_at = Some(key.clone()),
        // The second write of the key reports it.
        _ if listed.object.reserve => return,
        OnChange::Accept => {
            restored.recreated += 1;
            return;
        }
        OnChange::Skip | OnChange::Overwrite => {}
    }

    restored.changed_since += 1;
    if restored.names.len() < MAX_REPORTED_KEYS {
        restored.names.push(key);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::handling::Handling;
    use super::*;
    use crate::base::secret::Secret;
    use crate::op::keys::KeyWrite;

    /// Adds the object with the UID `restored`.
    fn addition(key: &str, object: Handling) -> ListedWrite {
        let value = json!({"apiVersion": "v1", "kind": "K", "metadata": {"name": "a", "uid": "restored"}});
        let value = Some(Secret::new(value.to_string().into_bytes()));
        ListedWrite {
            write: KeyWrite { key: key.into(), expected_revision: 0, value, lease: None, unless_leased: false },
            object,
            place: 7,
        }
    }

    fn live(uid: &str) -> CurrentKey {
        CurrentKey { modified: 9, uid: Some(uid.to_owned()), ..CurrentKey::default() }
    }

    fn on_change(on_change: OnChange) -> Handling {
        Handling { on_change, verify: true, ..Handling::default() }
    }

    #[test]
    fn a_resumed_run_recognizes_its_own_objects() {
        let added = addition("a", on_change(OnChange::Stop));
        assert_eq!(outcome(&added, &live("restored"), true), Outcome::Done);
        assert_eq!(outcome(&added, &live("other"), true), Outcome::Changed);

        let same_uid = Handling { uid: Some("restored".to_owned()), ..Handling::default() };
        assert_eq!(outcome(&addition("a", same_uid.clone()), &live("restored"), true), Outcome::Changed);

        let reserved = addition("a", Handling { follow: true, ..same_uid });
        assert_eq!(outcome(&reserved, &live("restored"), true), Outcome::Retry);
        assert_eq!(outcome(&reserved, &live("restored"), false), Outcome::Changed);
        assert_eq!(outcome(&reserved, &live("other"), true), Outcome::Changed);
    }

    #[test]
    fn the_undo_of_an_edit_follows_status_updates_but_not_another_edit() {
        let object = |spec: &str, status: u8| {
            let metadata = json!({"name": "a", "uid": "1"});
            json!({"apiVersion": "v1", "kind": "K", "metadata": metadata, "spec": spec, "status": status}).to_string()
        };
        let edition = |spec, status| Edition::of(b"/registry/k/a", object(spec, status).as_bytes());
        let observed =
            Handling { uid: Some("1".into()), follow: true, edition: Some(edition("bad", 0)), ..Handling::default() };
        let mut undo = addition("/registry/k/a", observed);
        undo.write.value = Some(Secret::new(object("good", 0).into_bytes()));
        let after = |spec| outcome(&undo, &CurrentKey { edition: edition(spec, 1), ..live("1") }, true);
        assert_eq!(["bad", "good", "other"].map(after), [Outcome::Retry, Outcome::Done, Outcome::Changed]);
    }

    #[test]
    fn nothing_is_written_after_a_key_that_others_depend_on() {
        let writes = vec![
            addition("free", on_change(OnChange::Skip)),
            addition("default", on_change(OnChange::Overwrite)),
            addition("pod", on_change(OnChange::Accept)),
            addition("secret", on_change(OnChange::Skip)),
            addition("owner", on_change(OnChange::Stop)),
            addition("dependent", on_change(OnChange::Skip)),
        ];
        let now = ["default", "pod", "secret", "owner"].map(|key| (key.as_bytes().to_vec(), live("other")));
        let mut progress = WrittenKeys::default();
        let (remaining, stops) = remaining(writes, now.into(), true, &mut progress);
        let sent: Vec<_> =
            remaining.iter().map(|listed| (escape_key(&listed.write.key), listed.write.expected_revision)).collect();
        assert_eq!(sent, [("free".to_owned(), 0), ("default".to_owned(), 9)]);
        assert!(stops);
        assert_eq!(progress.restored.names, ["secret", "owner"]);
        assert_eq!((progress.restored.recreated, progress.restored.stopped_at.as_deref()), (1, Some("owner")));
        assert_eq!(progress.unwritten.len(), 3);
    }
}
