//! How far a store has come in its Raft log.

/// A Raft index that a store has applied, and the store's revision there. Positions are ordered by index first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StorePosition {
    pub index: u64,
    pub revision: u64,
}

/// Whether one store can pass through both positions. An entry raises the revision by one at most. A manual restore may
/// keep the IDs, but its log begins again while its revision does not.
pub fn is_one_store(one: StorePosition, other: StorePosition) -> bool {
    let earlier = one.min(other);
    let later = one.max(other);
    if later.revision < earlier.revision {
        return false;
    }

    let writes = later.revision - earlier.revision;
    let entries = later.index - earlier.index;
    writes <= entries
}
