//! Writes the new database: the entries that were found, in the buckets that etcd expects.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;

use prost::Message;

use super::super::bolt::Writer;
use super::super::key_value::{KeyValue, Revision, RevisionKey};
use super::log::{ReplayedKey, WalChanges};
use super::replica::{AllEntries, EntryPosition, KEYS, Replica, SmallBucket};
use super::request::Lease;
use crate::base::hash::Sha256;
use crate::base::sort::StableSort;

/// The number of bytes read at a time for the digest.
const CHUNK_SIZE: usize = 1 << 20;

/// The buckets of all supported versions. A restore fails if one is missing.
pub(in crate::etcd_files) const BUCKETS: &[&[u8]] = &[
    b"alarm",
    b"auth",
    b"authRoles",
    b"authUsers",
    b"cluster",
    KEYS,
    b"lease",
    b"members",
    b"members_removed",
    b"meta",
];
/// These buckets can only be used together.
const AUTH: [&[u8]; 3] = [b"auth", b"authRoles", b"authUsers"];

/// An entry to be written.
enum EntryToWrite<'a> {
    /// An entry of a replica.
    At(EntryPosition),
    New(&'a ReplayedKey),
    /// The key was deleted.
    Deleted(&'a [u8]),
}

/// Parts other than keys that could not be read are added to `unreadable_parts`.
pub(super) fn write_database(
    replicas: &[Replica<'_>],
    found: &AllEntries,
    log: &WalChanges,
    to: File,
    unreadable_parts: &mut Vec<String>,
) -> io::Result<File> {
    let entries = order_entries(found, log);
    let last = entries.keys().next_back().map_or(1, |key| key.revision.main);

    let mut small = choose_small_buckets(replicas, unreadable_parts);
    if let Some(members) = &log.members {
        let entries = members.iter().map(|(id, json)| (format!("{id:x}").into_bytes(), json.clone().into_bytes()));
        small.entry(b"members".to_vec()).or_default().entries.extend(entries);
        // The log has everything else, but changes of users are not replayed.
        unreadable_parts.retain(|part| part == "users" && log.user_changes > 0);
    }
    update_leases(small.entry(b"lease".to_vec()).or_default(), log);
    mark_compacted(small.entry(b"meta".to_vec()).or_default(), last.saturating_sub(1));

    let mut writer = Writer::new(to)?;
    for (name, bucket) in &small {
        if name == KEYS {
            write_keys(&mut writer, replicas, &entries)?;
        }
        for (key, value) in &bucket.entries {
            writer.put(key, value)?;
        }
        writer.end_bucket(name)?;
    }
    append_digest(writer.finish()?)
}

/// Only the last entry can be a deletion: it keeps the store's revision.
fn order_entries<'a>(found: &'a AllEntries, log: &'a WalChanges) -> BTreeMap<RevisionKey, EntryToWrite<'a>> {
    let mut entries = BTreeMap::new();
    for latest in found.latest.values().filter(|latest| !latest.deleted) {
        entries.insert(RevisionKey { revision: latest.revision, deleted: false }, EntryToWrite::At(latest.position));
    }

    let known = log.added.iter().map(|(_, added)| added.modified).max().unwrap_or_default();
    let mut next = found.highest.revision.main.max(known).max(1);
    for (_, added) in &log.added {
        let mut revision = Revision::first_of(added.modified);
        if revision.main == 0 {
            next += 1;
            revision.main = next;
        }
        while [false, true].iter().any(|&deleted| entries.contains_key(&RevisionKey { revision, deleted })) {
            revision.sub += 1;
        }
        entries.insert(RevisionKey { revision, deleted: false }, EntryToWrite::New(added));
    }

    let last = entries.keys().next_back().map_or(0, |key| key.revision.main);
    let (end, key) = match &log.end {
        Some((main, key)) if found.highest.revision < Revision::first_of(*main) => (Revision::first_of(*main), key),
        _ => (found.highest.revision, &found.highest.key),
    };
    if last < end.main {
        // Without a key, this is the empty entry with which a restore raises the revision.
        entries.insert(RevisionKey { revision: end, deleted: !key.is_empty() }, EntryToWrite::Deleted(key));
    }
    entries
}

fn write_keys(
    writer: &mut Writer,
    replicas: &[Replica<'_>],
    entries: &BTreeMap<RevisionKey, EntryToWrite<'_>>,
) -> io::Result<()> {
    let mut buffer = Vec::new();
    for (revision_key, content) in entries {
        let revision = revision_key.revision;
        let key = revision_key.encode();

        match content {
            EntryToWrite::New(added) => {
                let created = if added.created == 0 { revision.main } else { added.created };
                let stored = KeyValue {
                    key: &added.key,
                    created: created.min(revision.main),
                    modified: revision.main,
                    version: added.version.max(1),
                    value: &added.value,
                    lease: added.lease,
                };
                writer.put(&key, &stored.encode())?;
            }
            EntryToWrite::Deleted(name) => {
                let stored = KeyValue { key: name, ..KeyValue::default() };
                writer.put(&key, &stored.encode())?;
            }
            EntryToWrite::At(position) => {
                let mut written = Err(io::Error::other("a page that was read before cannot be read any more"));
                replicas[position.replica].database.read_leaf(position.page, &mut buffer, |item| {
                    if item.number == position.number {
                        written = writer.put(&key, item.value);
                    }
                });
                written?;
            }
        }
    }
    Ok(())
}

/// The small buckets, each from the most advanced replica that has it completely.
fn choose_small_buckets(
    replicas: &[Replica<'_>],
    unreadable_parts: &mut Vec<String>,
) -> BTreeMap<Vec<u8>, SmallBucket> {
    let mut replicas: Vec<&Replica<'_>> = replicas.iter().collect();
    replicas.stable_sort_by_key(|replica| std::cmp::Reverse(replica.applied));
    let known = replicas.iter().flat_map(|replica| replica.small_buckets.keys().cloned());
    let names: BTreeSet<Vec<u8>> = BUCKETS.iter().map(|name| name.to_vec()).chain(known).collect();

    let mut found = BTreeMap::new();
    for name in names {
        let copies = || replicas.iter().filter_map(|replica| replica.small_buckets.get(&name));
        let best = copies().find(|small| small.complete).or_else(|| copies().next()).cloned();
        let never_existed = best.is_none() && replicas.iter().any(|replica| replica.lists_all_buckets);
        let mut small = best.unwrap_or_default();
        small.complete |= never_existed || name == KEYS;
        found.insert(name, small);
    }

    let is_lost =
        |found: &BTreeMap<Vec<u8>, SmallBucket>, name: &[u8]| found.get(name).is_some_and(|small| !small.complete);
    if AUTH.iter().any(|name| is_lost(&found, name)) {
        unreadable_parts.push("users".to_owned());
        for name in AUTH {
            found.insert(name.to_vec(), SmallBucket::default());
        }
    }
    for (name, label) in [(&b"lease"[..], "leases"), (b"members", "members")] {
        if is_lost(&found, name) {
            unreadable_parts.push(label.to_owned());
        }
    }

    // The alarms are dropped: this file is neither full nor corrupt, and etcd raises them again if necessary.
    found.insert(b"alarm".to_vec(), SmallBucket::default());
    found
}

/// Adds the granted leases of the log, and removes the revoked ones.
fn update_leases(small: &mut SmallBucket, log: &WalChanges) {
    let key = |id: i64| id.to_be_bytes().to_vec();
    let revoked: BTreeSet<Vec<u8>> = log.revoked.iter().copied().map(key).collect();
    small.entries.retain(|id, _| !revoked.contains(id));
    for (id, seconds) in &log.granted {
        let lease = Lease { id: *id, seconds: *seconds, remaining: 0 };
        small.entries.entry(key(*id)).or_insert_with(|| lease.encode_to_vec());
    }
}

/// Marks the history as compacted, so that clients that watch from an earlier revision read everything again.
fn mark_compacted(small: &mut SmallBucket, compacted: u64) {
    for name in ["finishedCompactRev", "scheduledCompactRev"] {
        let revision = Revision::first_of(compacted);
        small.entries.insert(name.as_bytes().to_vec(), revision.encode());
    }
}

/// Appends the digest, as `etcdctl snapshot save` does.
pub(in crate::etcd_files) fn append_digest(mut file: File) -> io::Result<File> {
    let size = file.metadata()?.len();
    let mut sum = Sha256::default();
    let mut buffer = vec![0; CHUNK_SIZE];
    let mut done = 0;
    while done < size {
        let length = usize::try_from(size - done).unwrap_or(CHUNK_SIZE).min(CHUNK_SIZE);
        file.read_exact_at(&mut buffer[..length], done)?;
        sum.update(&buffer[..length]);
        done += length as u64;
    }
    file.seek(SeekFrom::End(0))?;
    file.write_all(&sum.finish())?;
    Ok(file)
}
