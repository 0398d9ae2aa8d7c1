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
pub(super) struct StoreContent<'k> {
    /// Each key with its lease.
    pub(super) keys: BTreeMap<&'k [u8], i64>,
    pub(super) lists_all_keys: bool,
    pub(super) admission: Option<Admission>,
}

/// Whether a request has changed any key. Of several effects, the greatest applies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    Unchanged,
    Unknown,
    Changed,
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
    revision_floor: u64,
    /// The number of revisions that the applied part of the log has certainly made.
    pub(super) changes: u64,
    /// Changes of users and roles that the databases have not applied. They are not replayed.
    pub(super) user_changes: u64,
    /// The requests that the databases have not applied, and that may have changed a key.
    pub(super) replayed: u64,
    /// An upper bound of the store's revision, if it was known at any entry.
    pub(super) ceiling: Option<u64>,
    admission: Admission,
    stored: StoreContent<'k>,
    /// About the request that is being replayed.
    doubt: UncertainEffect,
    /// The replay has passed the last entry that the databases have applied.
    is_past_databases: bool,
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
            revision_floor: 0,
            changes: 0,
            user_changes: 0,
            replayed: 0,
            ceiling: has_full_history.then_some(1),
            admission: Admission::at_bootstrap(),
            stored: StoreContent::default(),
            doubt: UncertainEffect::None,
            is_past_databases: false,
            contradicted: false,
        }
    }

    /// Adds what is known about the start of this WAL, and about the databases.
    pub(super) fn with_state(mut self, wal: &Entries<'_, FileSource>, stored: StoreContent<'k>) -> Self {
        if !self.has_full_history {
            self.admission = Admission::at_wal_start(wal, stored.admission.as_ref());
        }
        Self { stored, ..self }
    }

    /// Continues with the revision of the databases. Called after the last entry that they have applied.
    pub(super) fn pass_databases(&mut self) {
        if std::mem::replace(&mut self.is_past_databases, true) {
            return;
        }
        if let Some(revision) = self.base.revision {
            self.contradicted = self.has_full_history && self.revision.is_some_and(|own| own != revision);
            self.revision = Some(revision);
            self.ceiling = Some(revision);
            self.revision_floor = revision;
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
        if request.v2_request.is_some() {
            return;
        }

        let verdict = self.admission.judge(&request);
        let is_user_change = changes_users(message);
        self.admission.track(&request, is_user_change);
        self.user_changes += u64::from(!is_applied && is_user_change);
        if verdict == Verdict::Refused {
            return;
        }

        let effect = self.execute(index, request, verdict);
        let may_have_changed = u64::from(effect != Effect::Unchanged);
        self.changes += u64::from(is_applied && effect == Effect::Changed);
        self.replayed += if is_applied { 0 } else { may_have_changed };
        self.revision = match effect {
            Effect::Unchanged => self.revision,
            Effect::Unknown => None,
            Effect::Changed => self.revision.map(|revision| revision + 1),
        };
        self.ceiling = self.ceiling.map(|ceiling| ceiling + may_have_changed);
        self.revision_floor = self.revision_floor.max(self.revision.unwrap_or_default());
    }

    fn execute(&mut self, index: u64, request: RaftRequest, verdict: Verdict) -> Effect {
        if let Some(grant) = request.grant
            && self.admission.try_grant_lease(grant, verdict)
        {
            self.granted.insert(grant.id, grant.seconds);
        }
        if let Some(revoke) = request.revoke {
            return self.apply_revoke(index, revoke.id, verdict);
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
    fn state_before(&self, index: u64, key: &[u8]) -> KeyState {
        let replayed = self.keys.get(key);
        if index > self.base.applied
            && replayed.is_none_or(|state| state.index <= self.base.applied)
            && let Some(state) = self.find_stored_state(key)
        {
            return state;
        }
        if let Some(state) = replayed {
            return state.clone();
        }
        if self.has_full_history {
            return KeyState { earlier: Some(0), ..KeyState::absent() };
        }
        if self.deletes.iter().any(|(_, delete)| delete.covers(key)) { KeyState::absent() } else { KeyState::default() }
    }

    /// The state of a key that no single request has changed since the databases ended, if it is certain.
    fn find_stored_state(&self, key: &[u8]) -> Option<KeyState> {
        let state = (self.base.known)(key)?;
        let is_later = |index: &u64| *index > self.base.applied;
        let is_deleted_by =
            |deletes: &[(u64, Delete)]| deletes.iter().any(|(index, delete)| is_later(index) && delete.covers(key));
        let lease = state.lease.filter(|lease| *lease != 0);
        let revoked = lease.and_then(|lease| self.revoked.get(&lease)).is_some_and(is_later);
        if revoked || is_deleted_by(&self.deletes) {
            return Some(KeyState { earlier: state.unchanged_since(), ..KeyState::absent() });
        }
        if is_deleted_by(&self.possible_deletes) && state.exists != Some(false) {
            return Some(KeyState { doubt: UncertainEffect::Condition, ..state });
        }
        // A client may still name a revision from before the key was deleted.
        Some(KeyState { earlier: state.earlier.or(self.base.revision), ..state })
    }

    fn apply_put(&mut self, index: u64, put: Put) {
        let before = self.state_before(index, &put.key);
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
            after: self.revision_floor,
            earlier: self.compute_earlier_bound(&before),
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
    fn compute_earlier_bound(&self, before: &KeyState) -> Option<u64> {
        let is_certain = !before.is_doubtful() || self.doubt != UncertainEffect::None;
        before.unchanged_since().filter(|_| is_certain)
    }

    fn apply_delete(&mut self, index: u64, delete: Delete) -> Effect {
        let is_range = !delete.end.is_empty();
        // In doubt, the data is kept. The exception is one key that a client has probably just read.
        if self.doubt == UncertainEffect::Refusal || is_range && self.doubt != UncertainEffect::None {
            self.mark_deletion_doubtful(index, delete);
            return Effect::Unknown;
        }

        let mut effect = if !is_range || self.knows_all_keys() { Effect::Unchanged } else { Effect::Unknown };
        for key in self.list_keys_in(&delete) {
            let before = self.state_before(index, &key);
            let on_key = match before.exists {
                Some(true) if !before.is_doubtful() => Effect::Changed,
                Some(false) if !before.is_doubtful() => Effect::Unchanged,
                _ => Effect::Unknown,
            };
            effect = effect.max(on_key);
            self.remove_key(index, key);
        }
        if is_range {
            self.deletes.push((index, delete));
        }
        effect
    }

    fn knows_all_keys(&self) -> bool {
        self.has_full_history || self.is_past_databases && self.stored.lists_all_keys
    }

    fn list_keys_in(&self, delete: &Delete) -> BTreeSet<Vec<u8>> {
        if delete.end.is_empty() {
            return BTreeSet::from([delete.key.clone()]);
        }
        let logged =
            self.keys.range(delete.key.clone()..).map(|(key, _)| key.as_slice()).take_while(|key| delete.covers(key));
        let stored = self.stored.keys.range(delete.key.as_slice()..).map(|(key, _)| *key);
        logged
            .chain(stored.take_while(|key| self.is_past_databases && delete.covers(key)))
            .map(<[u8]>::to_vec)
            .collect()
    }

    fn remove_key(&mut self, index: u64, key: Vec<u8>) {
        let earlier = self.compute_earlier_bound(&self.state_before(index, &key));
        let state = KeyState { index, after: self.revision_floor, earlier, doubt: self.doubt, ..KeyState::absent() };
        self.keys.insert(key, state);
    }

    /// Keeps the state of a key that the request may have changed.
    fn mark_doubtful(&mut self, index: u64, key: Vec<u8>) {
        let before = self.state_before(index, &key);
        let state = KeyState { index, after: before.changed_after(), doubt: UncertainEffect::Condition, ..before };
        self.keys.insert(key, state);
    }

    fn mark_deletion_doubtful(&mut self, index: u64, delete: Delete) {
        for key in self.list_keys_in(&delete) {
            if self.state_before(index, &key).exists != Some(false) {
                self.mark_doubtful(index, key);
            }
        }
        if !delete.end.is_empty() {
            self.possible_deletes.push((index, delete));
        }
    }

    fn apply_revoke(&mut self, index: u64, lease: i64, verdict: Verdict) -> Effect {
        if self.admission.has_lease(lease) == Some(false) {
            return Effect::Unchanged;
        }

        let mut effect = if self.knows_all_keys() { Effect::Unchanged } else { Effect::Unknown };
        for key in self.attached.get(&lease).cloned().unwrap_or_default() {
            let before = self.state_before(index, &key);
            let is_attached = before.exists != Some(false) && before.lease.is_none_or(|own| own == lease);
            if before.is_doubtful() || is_attached && (verdict != Verdict::Accepted || before.lease.is_none()) {
                effect = effect.max(Effect::Unknown);
                self.doubt = UncertainEffect::Condition;
            } else if is_attached {
                effect = Effect::Changed;
                self.doubt = UncertainEffect::None;
            }

            match verdict {
                _ if !is_attached => {}
                Verdict::Accepted => self.remove_key(index, key),
                Verdict::Doubtful | Verdict::Refused => self.mark_doubtful(index, key),
            }
        }

        self.admission.revoke_lease(lease, verdict);
        if verdict == Verdict::Accepted {
            self.revoked.insert(lease, index);
            self.granted.remove(&lease);
            self.attached.remove(&lease);
        }
        effect
    }
}

/// Whether the request changes users or roles (fields 1000 to 1299).
fn changes_users(message: &[u8]) -> bool {
    let mut numbers = fields(message).map_while(|field| field.map(|(number, _)| number));
    numbers.any(|number| (1000..1300).contains(&number) && !AUTH_READS.contains(&number))
}

#[cfg(test)]
mod tests;
