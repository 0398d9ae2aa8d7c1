//! Saves the previous state of the keys that a run changes, and compares that state with the cluster to undo the run.
//!
//! The database of an undo record has a note about each key at sub revision 0. The previous value, if there was one, follows at sub
//! revision 1.

use std::collections::HashMap;
use std::fs::File;

use serde::{Deserialize, Serialize};
use tokio::task::block_in_place;

use super::handling::{Handling, uid_of};
use super::list::{Difference, KeyChangeList, ListDraft};
use super::tally::{Names, Tally};
use super::{BackupStore, MAX_TXN_OPS, MemberClient, refused};
use crate::base::format;
use crate::base::humanize::format_count;
use crate::base::id::RunId;
use crate::etcd_files::Damage;
use crate::etcd_files::bolt::Writer;
use crate::etcd_files::key_value::{KeyValue, Revision};
use crate::etcd_files::keys::{DatabasePart, KeyValues, Keys, Selection};
use crate::op::CallError;
use crate::op::keys::{KeyContent, KeysCompared};
use crate::procedures::keys::role::is_replaceable;

const READ: &str = "read the values to write";
const COMPARE: &str = "compare the cluster with the undo record";
const SCHEMA: &str = "etcdops/key-undo/v1";
/// The number of skipped keys that a plan names.
const EXAMPLES: usize = 3;

/// What a run wrote to a key.
#[derive(Debug, Serialize, Deserialize)]
struct Note {
    schema: String,
    /// The BLAKE3 of the value. `None`: the key was deleted.
    written: Option<String>,
    /// The UID of a readable Kubernetes object.
    uid: Option<String>,
}

impl Note {
    fn of(written: Option<&[u8]>) -> Self {
        Self { schema: SCHEMA.to_owned(), written: written.map(digest), uid: written.and_then(uid_of) }
    }
}

fn digest(value: &[u8]) -> String {
    blake3::hash(value).to_hex().to_string()
}

/// Saves the undo record of a run, before its first write. A resumed run keeps its record.
pub(super) async fn save(
    backup_store: &BackupStore,
    run: &RunId,
    mut list: KeyChangeList,
    values: &KeyValues<'_, DatabasePart>,
    member: MemberClient<'_>,
) -> Result<(), CallError> {
    let Some(draft) = backup_store.begin_undo_record(run)? else { return Ok(()) };
    let failed = |error: std::io::Error| draft.error(&error);
    let mut record = Record { writer: draft.new_file().and_then(Writer::new).map_err(failed)?, keys: 0 };

    loop {
        let batch = next_batch(&mut list)?;
        if batch.is_empty() {
            break;
        }
        let existing = batch.iter().filter(|one| one.is_in_cluster()).map(|one| one.key.clone()).collect();
        let live = read_live(member, existing).await?;
        for difference in &batch {
            let written = difference.revision().map(|revision| values.read_at_revision(revision, &difference.key));
            let written = written.transpose().map_err(|damage| refused(READ, damage))?;
            record.add(difference, written.as_deref(), live.get(&difference.key)).map_err(failed)?;
        }
    }

    let file = block_in_place(|| record.finish()).map_err(failed)?;
    block_in_place(|| draft.finish(&file, member.watch))
}

/// The database of a record that is being written.
struct Record {
    writer: Writer,
    keys: u64,
}

impl Record {
    fn add(&mut self, difference: &Difference, written: Option<&[u8]>, live: Option<&LiveKey>) -> std::io::Result<()> {
        let is_unchanged = live.map_or(0, |(modified, _)| *modified) == difference.mod_revision;
        let is_followed = difference.object.follow
            && live.is_some_and(|(_, content)| uid_of(content.value.expose()) == difference.object.uid);
        // The run will skip this key.
        if !is_unchanged && !is_followed {
            return Ok(());
        }
        self.keys += 1;
        self.put(0, &difference.key, &serde_json::to_vec(&Note::of(written))?)?;
        // A leased value cannot come back with its lease, and must not become permanent.
        match live.filter(|(_, content)| !content.leased) {
            Some((_, content)) => self.put(1, &difference.key, content.value.expose()),
            None => Ok(()),
        }
    }

    fn put(&mut self, sub: u64, key: &[u8], value: &[u8]) -> std::io::Result<()> {
        let entry = KeyValue { key, value, ..KeyValue::default() };
        self.writer.put(&Revision { main: self.keys, sub }.encode(), &entry.encode())
    }

    fn finish(mut self) -> std::io::Result<File> {
        self.writer.end_bucket(b"key")?;
        self.writer.finish()
    }
}

/// The next differences. A key that is written twice appears once.
fn next_batch(list: &mut KeyChangeList) -> Result<Vec<Difference>, CallError> {
    let mut batch = Vec::new();
    while batch.len() < MAX_TXN_OPS
        && let Some(difference) = list.next_difference()?
    {
        batch.extend(Some(difference).filter(Difference::is_final));
    }
    Ok(batch)
}

/// The revision of a key's last change, and its content.
type LiveKey = (u64, KeyContent);

async fn read_live(member: MemberClient<'_>, keys: Vec<Vec<u8>>) -> Result<HashMap<Vec<u8>, LiveKey>, CallError> {
    let mut live = HashMap::new();
    member.read(keys, 0, |key, modified, content| drop(live.insert(key, (modified, content)))).await?;
    Ok(live)
}

/// What an undo does with one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// The key is already in its previous state.
    Same,
    Revert,
    /// The restored object was updated since. It is reverted too, because controllers update most objects at once.
    RevertUpdated,
    /// A client changed the key since.
    Keep,
}

fn judge(note: &Note, previous: Option<&[u8]>, live: Option<&[u8]>) -> Verdict {
    if live == previous {
        Verdict::Same
    } else if live.map(digest) == note.written {
        Verdict::Revert
    } else if note.uid.is_some() && live.and_then(uid_of) == note.uid {
        Verdict::RevertUpdated
    } else {
        Verdict::Keep
    }
}

/// Lists the writes that undo a run, in the order of their keys.
pub(super) async fn compare(
    stored: &DatabasePart,
    member: MemberClient<'_>,
    draft: ListDraft,
) -> Result<KeysCompared, CallError> {
    let damaged = |damage: Damage| refused(COMPARE, damage);
    let mut keys = block_in_place(|| Keys::read(stored, &Selection::default())).map_err(damaged)?;
    let values = KeyValues::open(stored).map_err(damaged)?;
    let mut undo = Undo { tally: Tally::new(draft), updated: 0, kept: Names::at_most(EXAMPLES) };

    loop {
        let mut batch = Vec::new();
        let mut names = Vec::new();
        while batch.len() < MAX_TXN_OPS
            && let Some((key, mark)) = keys.next_present().map_err(damaged)?
        {
            names.push(key.clone());
            batch.push((key, mark.revision));
        }
        if batch.is_empty() {
            let warnings = undo.warnings();
            return undo.tally.finish(member, Some(&Selection::default()), warnings).await;
        }

        let live = read_live(member, names).await?;
        for (key, revision) in batch {
            let live = live.get(&key);
            undo.add(key, revision, &values, live)?;
        }
    }
}

struct Undo {
    tally: Tally,
    updated: u64,
    kept: Names,
}

impl Undo {
    fn add(
        &mut self,
        key: Vec<u8>,
        last: Revision,
        values: &KeyValues<'_, DatabasePart>,
        live: Option<&LiveKey>,
    ) -> Result<(), CallError> {
        let read = |revision| values.read_at_revision(revision, &key).map_err(|damage| refused(COMPARE, damage));
        let note: Note =
            serde_json::from_slice(&read(Revision::first_of(last.main))?).map_err(|error| refused(COMPARE, error))?;
        format::parse_format_version(Some(&note.schema), 1, None).map_err(|reason| refused(COMPARE, reason))?;
        let previous = if last.sub > 0 { Some(read(last)?) } else { None };

        let value = live.map(|(_, content)| content.value.expose().as_slice());
        let is_leased = live.is_some_and(|(_, content)| content.leased);
        let verdict = if is_leased { Verdict::Keep } else { judge(&note, previous.as_deref(), value) };
        if verdict == Verdict::Keep && !is_replaceable(&key) {
            self.kept.add(&key);
        }
        if matches!(verdict, Verdict::Same | Verdict::Keep) {
            self.tally.found.unchanged += 1;
            return Ok(());
        }

        self.updated += u64::from(verdict == Verdict::RevertUpdated);
        let bytes = previous.as_ref().map_or(0, |value| value.len() as u64);
        let mut object = Handling::of_live(&key, value.unwrap_or_default());
        object.follow = object.uid.is_some();
        let difference = Difference {
            key,
            mod_revision: live.map_or(0, |(modified, _)| *modified),
            value: previous.map(|_| (last.main, last.sub)),
            despite_lease: false,
            object,
        };
        self.tally.add(&difference, bytes)
    }

    fn warnings(&self) -> Vec<String> {
        let keys = format_count(self.kept.count, "key", "keys");
        let skipped = self.kept.warning(&format!("The undo skips {keys} that other clients changed after the run"));
        let mut warnings = Vec::from_iter(skipped);
        if self.updated > 0 {
            let objects = format_count(self.updated, "Kubernetes object", "Kubernetes objects");
            warnings.push(format!("The undo also discards later updates of {objects}."));
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_writes_of_the_run_are_reverted() {
        let verdict = |written: Option<&str>, previous: Option<&str>, live: Option<&str>| {
            judge(&Note::of(written.map(str::as_bytes)), previous.map(str::as_bytes), live.map(str::as_bytes))
        };
        for (written, previous) in [(Some("new"), None), (Some("new"), Some("old")), (None, Some("old"))] {
            assert_eq!(verdict(written, previous, written), Verdict::Revert);
            assert_eq!(verdict(written, previous, previous), Verdict::Same);
            assert_eq!(verdict(written, previous, Some("later")), Verdict::Keep);
        }
        assert_eq!(verdict(Some("new"), Some("old"), None), Verdict::Keep);
        assert_eq!(verdict(Some("new"), Some(""), Some("new")), Verdict::Revert);

        let pod = |uid: &str, phase: &str| {
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "uid": uid}, "status": phase})
                .to_string()
        };
        let written = pod("1", "Pending");
        assert_eq!(verdict(Some(&written), None, Some(&pod("1", "Running"))), Verdict::RevertUpdated);
        assert_eq!(verdict(Some(&written), None, Some(&pod("2", "Pending"))), Verdict::Keep);
    }
}
