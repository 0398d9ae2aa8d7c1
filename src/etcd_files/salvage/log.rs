//! Finds writes in the write-ahead log that the databases lack: they had not applied them, or have a gap there.

use std::collections::BTreeMap;

use super::super::key_value::KeyValue;
use super::super::source::FileSource;
use super::super::voters::collect_added_members;
use super::super::wal::Entries;
use super::admission::Admission;
use super::replay::{Base, KeyLookup, Replay, StoreContent};
use super::replica::{AllEntries, AppliedIndex, Latest, Replica, hash_value};
use super::request::Delete;
use super::spans::{RevisionRange, merge};
use super::state::KeyState;
use crate::base::sort::{CollectMap, StableSort};

/// A key that the log adds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ReplayedKey {
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<u8>,
    pub(super) lease: u64,
    /// 0: unknown.
    pub(super) modified: u64,
    pub(super) created: u64,
    pub(super) version: u64,
}

#[derive(Debug, Default)]
pub(super) struct WalChanges {
    /// In the order in which they were written, each with the index of its log entry.
    pub(super) added: Vec<(u64, ReplayedKey)>,
    /// Keys that the log mentions, but whose state it does not determine.
    pub(super) undetermined: Vec<Vec<u8>>,
    /// Keys with the most probable state.
    pub(super) uncertain: Vec<Vec<u8>>,
    /// The log has everything after this revision.
    covered_from: Option<u64>,
    /// Entries between the databases and the log may be missing.
    pub(super) has_gap: bool,
    /// Changes of users and roles that only the log has.
    pub(super) user_changes: u64,
    /// The number of requests whose effect was estimated.
    pub(super) replayed: u64,
    /// An upper bound of the store's last revision, and a key that does not exist.
    pub(super) end: Option<(u64, Vec<u8>)>,
    /// Granted leases, with their seconds.
    pub(super) granted: BTreeMap<i64, i64>,
    pub(super) revoked: Vec<i64>,
    /// The JSON of each member. Only set if there is no database, and the log has the whole history.
    pub(super) members: Option<BTreeMap<u64, String>>,
}

impl WalChanges {
    /// The lost revisions that the log does not have either.
    pub(super) fn subtract_covered(&self, lost: Vec<RevisionRange>) -> Vec<RevisionRange> {
        match self.covered_from {
            Some(covered) => merge(lost.into_iter().map(|span| span.up_to(covered)).collect()),
            None => lost,
        }
    }
}

/// The state of keys that the databases determine for certain, because no lost entry can be newer.
struct CertainStates<'a> {
    replicas: &'a [Replica<'a>],
    found: &'a AllEntries,
    lost: Vec<RevisionRange>,
    /// The revision at which the states are wanted. A more advanced replica may have later ones.
    revision: Option<u64>,
}

impl<'a> CertainStates<'a> {
    fn new(
        databases: AppliedIndex,
        has_gap: bool,
        replicas: &'a [Replica<'a>],
        lost: &[RevisionRange],
        found: &'a AllEntries,
    ) -> Self {
        let mut lost = lost.to_vec();
        if let Some(revision) = databases.revision {
            lost = lost.into_iter().map(|span| span.up_to(revision)).collect();
        }
        if has_gap {
            lost.push(RevisionRange::after(found.highest.revision));
        }
        Self { replicas, found, lost: merge(lost), revision: databases.revision }
    }

    fn find_state(&self, key: &[u8]) -> Option<KeyState> {
        let Some(latest) = self.found.latest.get(key) else {
            return self.lost.is_empty().then(KeyState::absent);
        };
        if !self.is_certainly_latest(latest) || self.revision.is_some_and(|revision| revision < latest.revision.main) {
            return None;
        }
        if latest.deleted {
            return Some(KeyState::absent());
        }
        self.reread_entry(latest, |stored| KeyState {
            exists: Some(true),
            modified: Some(stored.modified),
            after: stored.modified,
            created: Some(stored.created),
            version: Some(stored.version),
            value: Some(stored.value.to_vec()),
            lease: Some(stored.lease.cast_signed()),
            ..KeyState::default()
        })
    }

    fn describe_store(&self, wal_continues_from: Option<u64>) -> StoreContent<'a> {
        let keys = self.found.latest.iter().map(|(key, latest)| (&**key, latest.lease.cast_signed()));
        let mut current = self.replicas.iter().filter(|replica| Some(replica.applied) == wal_continues_from);
        StoreContent {
            keys: keys.collect_map(),
            lists_all_keys: self.lost.is_empty(),
            admission: current.find_map(Admission::read_if_intact),
        }
    }

    fn reread_entry<T>(&self, latest: &Latest, read: impl Fn(&KeyValue<'_>) -> T) -> Option<T> {
        let mut found = None;
        let database = &self.replicas[latest.position.replica].database;
        database.read_leaf(latest.position.page, &mut Vec::new(), |item| {
            if item.number == latest.position.number
                && let Some(stored) = KeyValue::decode(item.value)
            {
                found = Some(read(&stored));
            }
        });
        found
    }

    /// Creation and version of the key in the database, even if they are outdated.
    fn read_created_and_version(&self, latest: Option<&Latest>) -> (u64, u64) {
        let latest = latest.filter(|latest| !latest.deleted);
        let found = latest.and_then(|latest| self.reread_entry(latest, |stored| (stored.created, stored.version)));
        found.unwrap_or_default()
    }

    fn is_certainly_latest(&self, latest: &Latest) -> bool {
        let before = |span: &RevisionRange| span.below.is_some_and(|below| below <= latest.revision);
        self.lost.iter().all(before)
    }
}

/// Replays the log, and removes the keys from `found` that it deletes or replaces.
pub(super) fn collect_wal_changes(
    entries: &Entries<'_, FileSource>,
    replicas: &[Replica<'_>],
    lost: &[RevisionRange],
    found: &mut AllEntries,
) -> WalChanges {
    let first_index = entries.find_first_contiguous_index().unwrap_or_default();
    let mut databases = AppliedIndex::from_replicas(replicas, first_index);
    let has_gap = databases.index.is_none_or(|index| index + 1 < first_index);
    databases.revision = databases.revision.filter(|_| !has_gap);
    let certain = CertainStates::new(databases, has_gap, replicas, lost, found);

    let known = |key: &[u8]| certain.find_state(key);
    let stored = certain.describe_store(databases.index.filter(|_| !has_gap));
    let mut replay = replay_log(entries, databases, found.highest.revision.main, &known, &stored);
    drop(stored);

    let applied = replay.base.applied;
    let furthest = replicas.iter().map(|replica| replica.applied).max().unwrap_or_default();
    let furthest = if applied == u64::MAX { applied } else { furthest };
    let reaches_databases = furthest <= entries.last.1;

    let mut result = WalChanges { has_gap: has_gap && !replay.has_full_history, ..WalChanges::default() };
    let mut deleted_keys = Vec::new();
    // Only the revision of these keys is uncertain, so they are listed last.
    let mut renumbered = Vec::new();
    // An entry raises the revision by one at most.
    let unread = entries.last.1 - databases.index.unwrap_or_default().min(first_index.saturating_sub(1));
    let highest = found.highest.revision.main.max(1).saturating_add(unread).max(replay.ceiling.unwrap_or_default());

    for (key, state) in &replay.keys {
        let latest = found.latest.get(key.as_slice());
        let is_stored = latest.map_or(certain.lost.is_empty(), |latest| certain.is_certainly_latest(latest));
        // A log that ends before the databases may lack later changes.
        let is_older = !reaches_databases && latest.is_some_and(|latest| latest.revision.main > state.after);
        if (state.index <= applied && is_stored) || is_older {
            continue;
        }

        match (state.exists, &state.value) {
            (Some(false), _) => deleted_keys.push(key.clone()),
            (Some(true), Some(_)) if latest.is_some_and(|latest| is_same_write(latest, state)) => {
                if state.index <= applied {
                    continue;
                }
            }
            (Some(true), Some(value)) => {
                let (created, version) = certain.read_created_and_version(latest);
                let mut added = build_replayed_key(key, value, state, created, version);
                // A client can name any revision in a comparison.
                if added.modified > highest {
                    added.modified = 0;
                }
                result.added.push((state.index, added));
            }
            // A client has read it at this revision, and the database has that revision or a newer one.
            _ if state.index == 0 && latest.is_some_and(|latest| Some(latest.revision.main) >= state.modified) => {
                continue;
            }
            _ => {
                result.undetermined.push(key.clone());
                continue;
            }
        }

        if state.is_doubtful() {
            result.uncertain.push(key.clone());
        } else if state.at_most.is_some() {
            renumbered.push(key.clone());
        }
    }

    let indirect = find_indirect_deletions(&replay, &certain);
    deleted_keys.extend(indirect.certain);
    result.uncertain.extend(indirect.possible);
    result.uncertain.extend(renumbered);

    if reaches_databases {
        let before_log = databases.revision.map(|revision| revision.saturating_sub(replay.changes));
        result.covered_from = if replay.has_full_history { Some(0) } else { before_log };
    }
    result.members = (replay.has_full_history && replicas.is_empty()).then(|| collect_added_members(&entries.changes));
    result.added.stable_sort_by_key(|(index, _)| *index);
    result.granted = std::mem::take(&mut replay.granted);
    result.revoked = replay.list_ended_leases();
    result.user_changes = replay.user_changes;
    result.replayed = replay.replayed;
    let end = if reaches_databases { replay.ceiling.or(Some(highest)) } else { replay.revision };
    result.end = end.map(|end| (end, deleted_keys.first().cloned().unwrap_or_default()));

    drop(replay);
    for key in deleted_keys {
        found.latest.remove(key.as_slice());
    }
    for (_, added) in &result.added {
        found.latest.remove(added.key.as_slice());
    }
    result
}

/// The keys that no request of the WAL names, but that are deleted with a range or a lease.
#[derive(Default)]
struct IndirectDeletions {
    certain: Vec<Vec<u8>>,
    possible: Vec<Vec<u8>>,
}

fn find_indirect_deletions(replay: &Replay<'_>, states: &CertainStates<'_>) -> IndirectDeletions {
    let mut deletions = IndirectDeletions::default();
    for (key, latest) in states.found.latest.iter().filter(|(key, _)| !replay.keys.contains_key(&***key)) {
        let is_later = |index: &u64| *index > replay.base.applied || !states.is_certainly_latest(latest);
        let is_deleted_by =
            |deletes: &[(u64, Delete)]| deletes.iter().any(|(index, delete)| delete.covers(key) && is_later(index));
        let revoked = replay.revoked.get(&latest.lease.cast_signed()).filter(|_| latest.lease != 0);
        if revoked.is_some_and(is_later) || is_deleted_by(&replay.deletes) {
            deletions.certain.push(key.to_vec());
        } else if is_deleted_by(&replay.possible_deletes) {
            deletions.possible.push(key.to_vec());
        }
    }
    deletions
}

/// Replays a WAL that seems to have the full history as such, unless it does not lead to the revision of the databases.
fn replay_log<'k>(
    entries: &Entries<'_, FileSource>,
    databases: AppliedIndex,
    highest_stored_revision: u64,
    known: KeyLookup<'k>,
    stored: &StoreContent<'k>,
) -> Replay<'k> {
    let run = |has_full_history: bool| {
        let base = match databases.index {
            Some(applied) => Base { applied, revision: databases.revision, known },
            // A complete log needs no database. An incomplete one must not replace what is certain there.
            None => {
                Base { applied: if has_full_history { 0 } else { u64::MAX }, revision: None, known: &lookup_nothing }
            }
        };
        let stored = if databases.index.is_some() { stored.clone() } else { StoreContent::default() };
        let mut replay = Replay::new(has_full_history, base).with_state(entries, stored);

        entries.for_each_request(entries.find_first_contiguous_index().unwrap_or_default(), |index, request| {
            replay.apply(index, request);
        });
        if base.applied <= entries.last.1 {
            replay.pass_databases();
        }
        replay
    };

    let matches_databases = |replay: &Replay<'_>| match (databases.index, replay.revision) {
        _ if replay.contradicted => false,
        (Some(applied), _) if entries.last.1 < applied => true,
        (index, None) => index.is_some(),
        (_, Some(revision)) => highest_stored_revision <= revision,
    };

    if entries.has_full_history() {
        let replay = run(true);
        if matches_databases(&replay) {
            return replay;
        }
    }
    run(false)
}

pub(super) fn lookup_nothing(_: &[u8]) -> Option<KeyState> {
    None
}

fn is_same_write(latest: &Latest, state: &KeyState) -> bool {
    let lease = state.lease.unwrap_or_default().cast_unsigned();
    let value = state.value.as_deref();
    // The same value may have been written again later.
    let has_same_revision = state.modified.or(state.at_most).is_none_or(|modified| modified == latest.revision.main);
    has_same_revision
        && state.index > 0
        && !latest.deleted
        && value.is_some_and(|value| hash_value(value, lease) == latest.digest)
}

fn build_replayed_key(key: &[u8], value: &[u8], state: &KeyState, created: u64, version: u64) -> ReplayedKey {
    ReplayedKey {
        key: key.to_vec(),
        value: value.to_vec(),
        lease: state.lease.unwrap_or_default().cast_unsigned(),
        modified: state.modified.or(state.at_most).unwrap_or_default(),
        created: state.created.unwrap_or(created),
        version: state.version.unwrap_or(version + 1),
    }
}

#[cfg(test)]
mod tests;
