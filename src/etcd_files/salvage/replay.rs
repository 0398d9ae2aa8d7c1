//! Replays the requests of a log to find their effect on each key. The log has no results, and the result of a transaction depends on the state
//! before it. If neither the log nor the database determines a result, it stays unknown, or the key is marked as uncertain.

use std::collections::{BTreeMap, HashMap};

use prost::Message;

use super::super::proto::fields;
use super::compare::{Holds, compared};
use super::request::{Compare, Delete, Put, RaftRequest, Txn, TxnStep};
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
    /// The raised alarms, by kind. etcd refuses writes while one is raised.
    alarms: [bool; 3],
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
            alarms: [false; 3],
            doubt: UncertainEffect::None,
            is_past: false,
            contradicted: false,
        }
    }

    /// Continues with the revision of the databases. Called after the last entry that they have applied.
    pub(super) fn pass_databases(&mut self) {
        if std::mem::replace(&mut self.is_past, true) {
            return;
        }
        if let Some(revision) = self.base.revision {
            self.contradicted = self.has_full_history && self.revision.is_some_and(|own| own != revision);
            self.revision = Some(revision);
            self.floor = revision;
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
        self.user_changes += u64::from(!is_applied && changes_users(message));
        let user = request.header.map(|header| header.user).unwrap_or_default();
        self.doubt =
            if user.is_empty() || user == b"root" { UncertainEffect::None } else { UncertainEffect::Permission };
        if let Some(alarm) = request.alarm {
            let kind = usize::try_from(alarm.kind).unwrap_or_default();
            if let Some(raised) = self.alarms.get_mut(kind).filter(|_| alarm.action > 0) {
                *raised = alarm.action == 1;
            }
        }
        if let Some(grant) = request.grant {
            self.granted.insert(grant.id, grant.seconds);
        }
        let refused = self.alarms.contains(&true);
        let next = self.revision.map(|revision| revision + 1);
        let mut changed = Some(false);
        if let Some(put) = request.put.filter(|_| !refused) {
            changed = Some(self.put(index, put, next));
        }
        if let Some(delete) = request.delete {
            changed = self.delete(index, delete);
        }
        if let Some(txn) = request.txn.filter(|txn| !refused || !writes(txn)) {
            changed = self.txn(index, txn, next);
        }
        if let Some(revoke) = request.revoke {
            changed = self.revoke(index, revoke.id);
        }
        self.changes += u64::from(is_applied && changed == Some(true) && self.doubt == UncertainEffect::None);
        self.revision = match (self.revision, changed) {
            (Some(revision), Some(changed)) => Some(revision + u64::from(changed)),
            _ => None,
        };
        self.floor = self.floor.max(self.revision.unwrap_or_default());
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
        if has(&self.possible_deletes) {
            return Some(KeyState::default());
        }
        // A client may still name a revision from before the key was deleted.
        Some(KeyState { earlier: state.earlier.or(self.base.revision), ..state })
    }

    /// `true`: a key was changed. The same holds for the other requests; `None`: unknown.
    fn put(&mut self, index: u64, put: Put, revision: Option<u64>) -> bool {
        if put.lease != 0 && self.revoked.contains_key(&put.lease) {
            return false;
        }
        let before = self.before(index, &put.key);
        let fresh = before.exists == Some(false);
        let state = KeyState {
            exists: Some(true),
            modified: revision,
            after: self.floor,
            earlier: self.earlier(&before),
            created: if fresh { revision } else { before.created.filter(|_| before.exists.is_some()) },
            version: if fresh { Some(1) } else { before.version.map(|version| version + 1) },
            value: if put.keep_value { before.value } else { Some(put.value) },
            lease: if put.keep_lease { before.lease } else { Some(put.lease) },
            index,
            doubt: if put.keep_value || put.keep_lease { self.doubt.max(before.doubt) } else { self.doubt },
        };
        if put.lease != 0 {
            self.attached.entry(put.lease).or_default().push(put.key.clone());
        }
        self.keys.insert(put.key, state);
        true
    }

    /// The bound for `KeyState::earlier` after a change.
    fn earlier(&self, before: &KeyState) -> Option<u64> {
        let is_certain = before.doubt != UncertainEffect::Condition || self.doubt == UncertainEffect::Condition;
        before.last().filter(|_| is_certain)
    }

    fn delete(&mut self, index: u64, delete: Delete) -> Option<bool> {
        let mut changed = Some(false);
        let gone: Vec<Vec<u8>> = if delete.end.is_empty() {
            vec![delete.key.clone()]
        } else {
            let inside = self.keys.range(delete.key.clone()..);
            inside.map(|(key, _)| key).filter(|key| delete.has(key)).cloned().collect()
        };
        for key in gone {
            changed = either(changed, self.before(index, &key).exists);
            self.remove(index, key);
        }
        // The range may also have had keys that the log does not know, unless it is complete.
        if !delete.end.is_empty() && !self.has_full_history {
            changed = changed.filter(|changed| *changed);
        }
        if !delete.end.is_empty() {
            let list =
                if self.doubt == UncertainEffect::Condition { &mut self.possible_deletes } else { &mut self.deletes };
            list.push((index, delete));
        }
        changed
    }

    fn remove(&mut self, index: u64, key: Vec<u8>) {
        let earlier = self.earlier(&self.before(index, &key));
        let state = KeyState { index, after: self.floor, earlier, doubt: self.doubt, ..KeyState::absent() };
        self.keys.insert(key, state);
    }

    fn revoke(&mut self, index: u64, lease: i64) -> Option<bool> {
        self.revoked.insert(lease, index);
        self.granted.remove(&lease);
        let is_still = |key: &Vec<u8>| {
            let state = self.keys.get(key);
            state.is_some_and(|state| state.lease == Some(lease) && state.exists == Some(true))
        };
        let mut attached = self.attached.get(&lease).cloned().unwrap_or_default();
        attached.retain(is_still);
        let changed = !attached.is_empty();
        for key in attached {
            self.remove(index, key);
        }
        if changed || self.has_full_history { Some(changed) } else { None }
    }

    fn txn(&mut self, index: u64, txn: Txn, revision: Option<u64>) -> Option<bool> {
        let holds = txn.compare.iter().map(|compare| compared(&self.before(index, &compare.key), compare));
        match holds.min().unwrap_or(Holds::Yes) {
            Holds::Yes => {
                self.learn(index, &txn.compare);
                self.steps(index, txn.success, revision)
            }
            Holds::No => self.steps(index, txn.failure, revision),
            Holds::Unknown => {
                self.mark_unknown(index, [txn.success, txn.failure].concat());
                None
            }
            Holds::Probably => {
                let outer = std::mem::replace(&mut self.doubt, UncertainEffect::Condition);
                self.learn(index, &txn.compare);
                self.mark_unknown(index, txn.failure);
                self.steps(index, txn.success, revision);
                self.doubt = outer;
                None
            }
        }
    }

    fn steps(&mut self, index: u64, steps: Vec<TxnStep>, revision: Option<u64>) -> Option<bool> {
        let mut changed = Some(false);
        for step in steps {
            let done = match step {
                TxnStep { put: Some(put), .. } => Some(self.put(index, put, revision)),
                TxnStep { delete: Some(delete), .. } => self.delete(index, delete),
                TxnStep { txn: Some(txn), .. } => self.txn(index, txn, revision),
                _ => Some(false),
            };
            changed = either(changed, done);
        }
        changed
    }

    /// Learns from a successful comparison: the key has the revision or version that the client names.
    fn learn(&mut self, index: u64, compares: &[Compare]) {
        for compare in compares.iter().filter(|compare| compare.result == 0) {
            let read = |number: i64| u64::try_from(number).ok().filter(|number| *number > 0);
            let before = self.before(index, &compare.key);
            let mut state = before.clone();
            match compare.target {
                0 => state.version = state.version.or(read(compare.version)),
                2 => {
                    state.modified = state.modified.or(read(compare.modified));
                    self.floor = self.floor.max(read(compare.modified).unwrap_or_default());
                }
                _ => continue,
            }
            if state != before {
                state.exists = Some(true);
                if self.doubt == UncertainEffect::Condition {
                    state.doubt = UncertainEffect::Condition;
                }
                self.keys.insert(compare.key.clone(), state);
            }
        }
    }

    /// Marks the state of all keys as unknown that these requests may change.
    fn mark_unknown(&mut self, index: u64, steps: Vec<TxnStep>) {
        for step in steps {
            if let Some(txn) = step.txn {
                self.mark_unknown(index, [txn.success, txn.failure].concat());
            }
            let mut keys: Vec<Vec<u8>> = step.put.into_iter().map(|put| put.key).collect();
            if let Some(delete) = step.delete {
                keys.extend(self.keys.keys().filter(|key| delete.has(key)).cloned());
                if delete.end.is_empty() {
                    keys.push(delete.key);
                } else {
                    self.possible_deletes.push((index, delete));
                }
            }
            for key in keys {
                // It may not have changed.
                let after = self.before(index, &key).changed_after();
                self.keys.insert(key, KeyState { after, index, ..KeyState::default() });
            }
        }
    }
}

/// Whether the request changes users or roles (fields 1000 to 1299).
fn changes_users(message: &[u8]) -> bool {
    /// A login, the status, and queries of users and roles.
    const READS: [u64; 6] = [1012, 1013, 1102, 1106, 1107, 1202];
    let mut numbers = fields(message).map_while(|field| field.map(|(number, _)| number));
    numbers.any(|number| (1000..1300).contains(&number) && !READS.contains(&number))
}

/// Whether one of them is true; `None`: unknown.
fn either(one: Option<bool>, other: Option<bool>) -> Option<bool> {
    match (one, other) {
        (Some(true), _) | (_, Some(true)) => Some(true),
        (Some(false), Some(false)) => Some(false),
        _ => None,
    }
}

fn writes(txn: &Txn) -> bool {
    let mut steps = txn.success.iter().chain(&txn.failure);
    steps.any(|step| step.put.is_some() || step.txn.as_ref().is_some_and(writes))
}

#[cfg(test)]
mod tests;
