//! The hash comparison results that are stored in a cluster's record.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::cluster::doubt::{Difference, KnownLoss};
use crate::cluster::observed::{MemberHealth, Observed};
use crate::op::StoreState;
use crate::op::comparison::{Comparison, host_or_endpoint, is_started_voter};

/// The results of earlier comparisons.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HashHistory {
    pub difference: Option<Difference>,
    /// A loss that was accepted or explained before all voters were verified to agree. One of them may return with other data.
    pub closed_loss: Option<KnownLoss>,
    pub agreed: Option<AgreedHash>,
    /// The latest start of a member before the last routine comparison, in seconds since the epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checked_start: Option<i64>,
}

/// The hash that all voters had at one revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgreedHash {
    pub revision: u64,
    pub compacted: u64,
    pub hash: u32,
}

impl AgreedHash {
    /// The common hash, if every voter was compared by hash.
    pub fn from_comparison(found: &Comparison, observed: &Observed) -> Option<Self> {
        let verified = found.verified_among(&voter_names(observed));
        let [group] = verified.groups.as_slice() else { return None };
        let StoreState { hash, compacted, .. } = group.store;
        verified.unknown.is_empty().then_some(Self { revision: found.revision, compacted, hash })
    }
}

/// The names of the voters in a comparison.
pub fn voter_names(observed: &Observed) -> Vec<String> {
    observed.members.iter().filter(|state| is_started_voter(state)).map(host_or_endpoint).collect()
}

impl HashHistory {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Records the result of a comparison. Returns the common hash if all voters agree and any earlier difference is
    /// resolved.
    pub fn update(&mut self, found: &Comparison, observed: &Observed, now: Timestamp) -> Option<AgreedHash> {
        if found.differs() {
            let (first, revision) = self.difference.as_ref().map_or((now, 0), |known| (known.found, known.revision));
            self.difference =
                Some(Difference { found: first, revision: revision.max(found.revision), accepted: false });
            return None;
        }
        // A lagging member lowers the revision of a comparison. A restore lowers that of all members.
        let highest = observed.highest_revision().unwrap_or_default();
        let needed = self.difference.as_ref().map_or(0, |known| known.revision.min(highest));
        let agreed = AgreedHash::from_comparison(found, observed).filter(|agreed| agreed.revision >= needed)?;
        self.difference = None;
        // A member that has returned with a longer history agrees with the others up to their revision, but does not follow their leader.
        if observed
            .members
            .iter()
            .filter(|state| is_started_voter(state))
            .all(|state| state.standing == MemberHealth::Healthy)
        {
            self.closed_loss = None;
        }
        Some(agreed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observed::MemberState;
    use crate::observe::sample::member;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    fn at(revisions: [u64; 3]) -> Observed {
        let row = |(number, revision)| MemberState {
            member: Some(member(number)),
            revision: Some(revision),
            ..MemberState::unreachable(&format!("e{number}"))
        };
        Observed { members: (1..).zip(revisions).map(row).collect(), ..Observed::default() }
    }

    /// Each member's hash and compact revision. `None`: it did not respond.
    fn compared(revision: u64, stores: [Option<(u32, u64)>; 3]) -> Comparison {
        let store = |(hash, compacted)| StoreState { hash, keys: 5, revision, compacted };
        let named =
            (1..=3).zip(stores).map(|(number, own)| (format!("e{number}"), own.map(store).ok_or_else(String::new)));
        Comparison::from_stores(revision, named.collect())
    }

    #[test]
    fn a_difference_stays_until_every_voter_has_the_same_hash() {
        let (same, other) = (Some((1, 0)), Some((2, 0)));
        let mut hashes = HashHistory::default();
        let mut is_open = |found: Comparison, observed: Observed| {
            hashes.update(&found, &observed, NOW);
            hashes.difference.is_some()
        };
        assert!(is_open(compared(9, [other, same, same]), at([9, 9, 9])));
        assert!(is_open(compared(9, [None, same, same]), at([9, 9, 9])), "the odd one is down");
        assert!(is_open(compared(9, [Some((2, 4)), same, same]), at([9, 9, 9])), "only its key count is comparable");
        assert!(is_open(compared(7, [same, same, same]), at([7, 9, 9])), "it lags behind the difference");
        assert!(!is_open(compared(10, [same, same, same]), at([10, 11, 11])));
        assert!(is_open(compared(12, [other, same, same]), at([12, 12, 12])));
        assert!(!is_open(compared(3, [same, same, same]), at([3, 3, 3])), "an older backup was restored");
    }
}
