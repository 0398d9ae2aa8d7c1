//! Estimates the effect of a WAL on each key, where no etcd can apply it.
//!
//! The WAL has no results. If neither the WAL nor the database determines one, the key is marked as uncertain, and so is
//! every key that depends on it.

mod transaction;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use prost::Message;

use super::super::proto::fields;
use super::super::source::FileSource;
use super::super::wal::{AUTH_READS, Entries};
use super::admission::{Admission, Verdict};
use super::request::{Delete, Put, RaftRequest, Txn, TxnStep};
use super::state::{KeyState, UncertainEffect};

/// Returns the state of a key in the databases, if that is certain.
pub(super) type KeyLookup<'k> = &'k dyn Fn(&[u8]) -> Option<KeyState>;

/// The databases, to which the log is applied.
#[derive(Clone, Copy)]
pub(super) struct Base<'k> {
    /// The last entry that they have applied.
    pub(super) applied: u64,
    /// The store's revision after this entry, if that is certain.
    pub(super) revision: Option<u64>,
    pub(super) known: KeyLookup<'k>,
}

/// What the databases contain besides the state of single keys.
#[derive(Clone, Default)]
pub(super) struct Stored<'k> {
    /// Each key with its lease.
    pub(super) keys: BTreeMap<&'k [u8], i64>,
    pub(super) lists_all_keys: bool,
    pub(super) admission: Option<Admission>,
}

/// The effects of all requests so far.
pub(super) struct Replay<'k> {
    pub(super) keys: BTreeMap<Vec<u8>, KeyState>,
    /// Deletions of ranges, each with its index. They also affect keys that no request of the log has written.
    pub(super) deletes: Vec<(u64, Delete)>,
    /// The same, if it is uncertain whether they were done.
    pub(super) possible_deletes: Vec<(u64, Delete)>,
    /// Revoked leases, with the index of the request.
    pub(super) revoked: HashMap<i64, u64>,
    /// The keys that were written with each lease.
    attached: HashMap<i64, Vec<Vec<u8>>>,
    /// Granted leases, with their seconds.
    pub(super) granted: BTreeMap<i64, i64>,
    pub(super) base: Base<'k>,
    /// The log has every request since the cluster was created, so a key that it never writes does not exist.
    pub(super) has_full_history: bool,
    /// The store's revision, until the effect of a request is unknown.
    pub(super) revision: Option<u64>,
    /// All further changes get a higher revision than this.
    floor: u64,
    /// The number of revisions that the applied part of the log has certainly made.
    pub(super) changes: u64,
    /// Changes of users and roles that the databases have not applied. They are not replayed.
    pub(super) user_changes: u64,
    /// The requests that the databases have not applied, and that may have changed a key.
    pub(super) replayed: u64,
    /// An upper bound of the store's revision, if it was known at any entry.
    pub(super) ceiling: Option<u64>,
    admission: Admission,
    stored: Stored<'k>,
    /// About the request that is being replayed.
    doubt: UncertainEffect,
    /// The replay has passed the last entry that the databases have applied.
    is_past: bool,
    /// The databases had another revision there than a complete log leads to.
    pub(super) contradicted: bool,
}

impl<'k> Replay<'k> {
    pub(super) fn new(has_full_history: bool, base: Base<'k>) -> Self {
        Self {
            keys: BTreeMap::new(),
            deletes: Vec::new(),
            possible_deletes: Vec::new(),
            revoked: HashMap::new(),
            attached: HashMap::new(),
            granted: BTreeMap::new(),
            base,
            has_full_history,
            revision: has_full_history.then_some(1),
            floor: 0,
            changes: 0,
            user_changes: 0,
            replayed: 0,
            ceiling: has_full_history.then_some(1),
            admission: Admission::at_bootstrap(),
            stored: Stored::default(),
            doubt: UncertainEffect::None,
            is_past: false,
            contradicted: false,
        }
    }

    /// Adds what is known about the start of this WAL, and about the databases.
    pub(super) fn with_state(mut self, wal: &Entries<'_, FileSource>, stored: Stored<'k>) -> Self {
        if !self.has_full_history {
            self.admission = Admission::before(wal, stored.admission.as_ref());
        }
        Self { stored, ..self }
    }

    /// Continues with the revision of the databases. Called after the last entry that they have applied.
    pub(super) fn pass_databases(&mut self) {
        if std::mem::replace(&mut self.is_past, true) {
            return;
        }
        if let Some(revision) = self.base.revision {
            self.contradicted = self.has_full_history && self.revision.is_some_and(|own| own != revision);
            self.revision = Some(revision);
            self.ceiling = Some(revision);
            self.floor = revision;
        }

        if let Some(admission) = self.stored.admission.take() {
            self.admission = admission;
            self.granted.clear();
        }
        for (key, lease) in self.stored.keys.iter().filter(|(_, lease)| **lease != 0) {
            self.attached.entry(*lease).or_default().push(key.to_vec());
        }
    }

    pub(super) fn apply(&mut self, index: u64, message: &[u8]) {
        let is_applied = index <= self.base.applied;
        if !is_applied {
            self.pass_databases();
        }
        let Ok(request) = RaftRequest::decode(message) else { return };
        if request.old.is_some() {
            return;
        }

        let verdict = self.admission.judge(&request);
        let is_user_change = changes_users(message);
        self.admission.track(&request, is_user_change);
        self.user_changes += u64::from(!is_applied && is_user_change);
        if verdict == Verdict::Refused {
            return;
        }

        let changed = self.execute(index, request, verdict);
        let may_have_changed = u64::from(changed != Some(false));
        self.changes += u64::from(is_applied && changed == Some(true));
        self.replayed += if is_applied { 0 } else { may_have_changed };
        self.revision = self.revision.zip(changed).map(|(revision, changed)| revision + u64::from(changed));
        self.ceiling = self.ceiling.map(|ceiling| ceiling + may_have_changed);
        self.floor = self.floor.max(self.revision.unwrap_or_default());
    }

    /// Returns whether a key was changed, as do the functions for each kind of request. `None`: that is unknown.
    fn execute(&mut self, index: u64, request: RaftRequest, verdict: Verdict) -> Option<bool> {
        if let Some(grant) = request.grant
            && self.admission.grant_lease(grant, verdict)
        {
            self.granted.insert(grant.id, grant.seconds);
        }
        if let Some(revoke) = request.revoke {
            return self.revoke(index, revoke.id, verdict);
        }

        let single = TxnStep { put: request.put, delete: request.delete, ..TxnStep::default() };
        let txn = request.txn.unwrap_or(Txn { success: vec![single], ..Txn::default() });
        self.run_transaction(index, txn, verdict)
    }

    /// The revoked leases, except those that the databases have from a later grant.
    pub(super) fn list_ended_leases(&self) -> Vec<i64> {
        let is_ended = |id: &i64| self.granted.contains_key(id) || self.admission.has_lease(*id) == Some(false);
        self.revoked.keys().copied().filter(is_ended).collect()
    }

    /// The state of a key before the request `index`.
    fn before(&self, index: u64, key: &[u8]) -> KeyState {
        let replayed = self.keys.get(key);
        if index > self.base.applied
            && replayed.is_none_or(|state| state.index <= self.base.applied)
            && let Some(state) = self.stored(key)
        {
            return state;
        }
        if let Some(state) = replayed {
            return state.clone();
        }
        if self.has_full_history {
            return KeyState { earlier: Some(0), ..KeyState::absent() };
        }
        if self.deletes.iter().any(|(_, delete)| delete.has(key)) { KeyState::absent() } else { KeyState::default() }
    }

    /// The state of a key that no single request has changed since the databases ended, if it is certain.
    fn stored(&self, key: &[u8]) -> Option<KeyState> {
        let state = (self.base.known)(key)?;
        let is_later = |index: &u64| *index > self.base.applied;
        let has = |deletes: &[(u64, Delete)]| deletes.iter().any(|(index, delete)| is_later(index) && delete.has(key));
        let lease = state.lease.filter(|lease| *lease != 0);
        let revoked = lease.and_then(|lease| self.revoked.get(&lease)).is_some_and(is_later);
        if revoked || has(&self.deletes) {
            return Some(KeyState { earlier: state.last(), ..KeyState::absent() });
        }
        if has(&self.possible_deletes) && state.exists != Some(false) {
            return Some(KeyState { doubt: UncertainEffect::Condition, ..state });
        }
        // A client may still name a revision from before the key was deleted.
        Some(KeyState { earlier: state.earlier.or(self.base.revision), ..state })
    }

    fn put(&mut self, index: u64, put: Put) {
        let before = self.before(index, &put.key);
        let revision = self.revision.map(|revision| revision + 1);
        let (created, version) = match before.exists {
            _ if before.is_doubtful() && self.doubt == UncertainEffect::None => (None, None),
            Some(false) => (revision, Some(1)),
            Some(true) => (before.created, before.version.map(|version| version + 1)),
            None => (None, None),
        };

        let state = KeyState {
            exists: Some(true),
            modified: revision,
            at_most: self.ceiling.filter(|_| revision.is_none()).map(|ceiling| ceiling + 1),
            after: self.floor,
            earlier: self.earlier(&before),
            created,
            version,
            value: if put.keep_value { before.value } else { Some(put.value) },
            lease: if put.keep_lease { before.lease } else { Some(put.lease) },
            index,
            doubt: if put.keep_value || put.keep_lease { self.doubt.max(before.doubt) } else { self.doubt },
        };
        if put.lease != 0 {
            self.attached.entry(put.lease).or_default().push(put.key.clone());
        }
        self.keys.insert(put.key, state);
    }

    /// The bound for `KeyState::earlier` after a change.
    fn earlier(&self, before: &KeyState) -> Option<u64> {
        let is_certain = !before.is_doubtful() || self.doubt != UncertainEffect::None;
        before.last().filter(|_| is_certain)
    }

    fn delete(&mut self, index: u64, delete: Delete) -> Option<bool> {
        let is_range = !delete.end.is_empty();
        // In doubt, the data is kept. The exception is one key that a client has probably just read.
        if self.doubt == UncertainEffect::Refusal || is_range && self.doubt != UncertainEffect::None {
            self.mark_deletion_doubtful(index, delete);
            return None;
        }

        let mut changed = (!is_range || self.knows_all_keys()).then_some(false);
        for key in self.list_keys_in(&delete) {
            let before = self.before(index, &key);
            changed = either(changed, before.exists.filter(|_| !before.is_doubtful()));
            self.remove(index, key);
        }
        if is_range {
            self.deletes.push((index, delete));
        }
        changed
    }

    fn knows_all_keys(&self) -> bool {
        self.has_full_history || self.is_past && self.stored.lists_all_keys
    }

    fn list_keys_in(&self, delete: &Delete) -> BTreeSet<Vec<u8>> {
        if delete.end.is_empty() {
            return BTreeSet::from([delete.key.clone()]);
        }
        let logged =
            self.keys.range(delete.key.clone()..).map(|(key, _)| key.as_slice()).take_while(|key| delete.has(key));
        let stored = self.stored.keys.range(delete.key.as_slice()..).map(|(key, _)| *key);
        logged.chain(stored.take_while(|key| self.is_past && delete.has(key))).map(<[u8]>::to_vec).collect()
    }

    fn remove(&mut self, index: u64, key: Vec<u8>) {
        let earlier = self.earlier(&self.before(index, &key));
        let state = KeyState { index, after: self.floor, earlier, doubt: self.doubt, ..KeyState::absent() };
        self.keys.insert(key, state);
    }

    /// Keeps the state of a key that the request may have changed.
    fn mark_doubtful(&mut self, index: u64, key: Vec<u8>) {
        let before = self.before(index, &key);
        let state = KeyState { index, after: before.changed_after(), doubt: UncertainEffect::Condition, ..before };
        self.keys.insert(key, state);
    }

    fn mark_deletion_doubtful(&mut self, index: u64, delete: Delete) {
        for key in self.list_keys_in(&delete) {
            if self.before(index, &key).exists != Some(false) {
                self.mark_doubtful(index, key);
            }
        }
        if !delete.end.is_empty() {
            self.possible_deletes.push((index, delete));
        }
    }

    fn revoke(&mut self, index: u64, lease: i64, verdict: Verdict) -> Option<bool> {
        if self.admission.has_lease(lease) == Some(false) {
            return Some(false);
        }

        let mut changed = self.knows_all_keys().then_some(false);
        for key in self.attached.get(&lease).cloned().unwrap_or_default() {
            let before = self.before(index, &key);
            let is_attached = before.exists != Some(false) && before.lease.is_none_or(|own| own == lease);
            if before.is_doubtful() || is_attached && (verdict != Verdict::Accepted || before.lease.is_none()) {
                changed = either(changed, None);
                self.doubt = UncertainEffect::Condition;
            } else if is_attached {
                changed = Some(true);
                self.doubt = UncertainEffect::None;
            }

            match verdict {
                _ if !is_attached => {}
                Verdict::Accepted => self.remove(index, key),
                Verdict::Doubtful | Verdict::Refused => self.mark_doubtful(index, key),
            }
        }

        self.admission.revoke_lease(lease, verdict);
        if verdict == Verdict::Accepted {
            self.revoked.insert(lease, index);
            self.granted.remove(&lease);
            self.attached.remove(&lease);
        }
        changed
    }
}

/// Whether the request changes users or roles (fields 1000 to 1299).
fn changes_users(message: &[u8]) -> bool {
    let mut numbers = fields(message).map_while(|field| field.map(|(number, _)| number));
    numbers.any(|number| (1000..1300).contains(&number) && !AUTH_READS.contains(&number))
}

/// Whether one of them is true; `None`: unknown.
fn either(one: Option<bool>, other: Option<bool>) -> Option<bool> {
    match (one, other) {
        (Some(true), _) | (_, Some(true)) => Some(true),
        (Some(false), Some(false)) => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
