//! Lists the leased keys that a restore of keys selects, and keeps old locks out of the live cluster.
//!
//! A restored key has no lease, so a restored lock would be held forever. Patroni's election keys would favor a stale node.

use tokio::task::block_in_place;

use super::tally::Names;
use crate::etcd_files::Damage;
use crate::etcd_files::keys::DatabasePart;
use crate::etcd_files::leased::Leased;
use crate::op::keys::CompareKeys;

/// Patroni's keys without a lease that decide an election.
const ELECTION_KEYS: [&str; 4] = ["failover", "optime/leader", "status", "sync"];
/// The largest number of keys that a warning names.
const MAX_NAMES: usize = 4;

pub(super) struct LeasedKeys<'a> {
    stored: &'a DatabasePart,
    compare: &'a CompareKeys,
    /// It is read only when a selected key could be a lock or an election key.
    scan: Option<Leased>,
    leased: Names,
    withheld: Names,
}

impl<'a> LeasedKeys<'a> {
    pub(super) fn new(stored: &'a DatabasePart, compare: &'a CompareKeys) -> Self {
        Self { stored, compare, scan: None, leased: Names::at_most(MAX_NAMES), withheld: Names::at_most(MAX_NAMES) }
    }

    /// Notes a selected key, and returns whether it must be left out although the flags include it.
    pub(super) fn withholds(&mut self, key: &[u8], has_lease: bool) -> Result<bool, Damage> {
        let may_elect = ELECTION_KEYS.iter().any(|name| key.ends_with(name.as_bytes()));
        let is_included = if has_lease { self.compare.leased } else { may_elect };
        // A key that the operator names is always restored.
        if is_included && self.compare.selection.key.is_none() && self.decides_leader(key)? {
            self.withheld.add(key);
            return Ok(true);
        }
        if has_lease {
            self.leased.add(key);
        }
        Ok(false)
    }

    fn decides_leader(&mut self, key: &[u8]) -> Result<bool, Damage> {
        let scan = match self.scan.take() {
            Some(scan) => scan,
            None => block_in_place(|| Leased::read(self.stored))?,
        };
        let scan = self.scan.insert(scan);
        let mut names = scan.patroni.iter().filter_map(|cluster| key.strip_prefix(cluster.prefix.as_bytes()));
        let elects = names.any(|name| ELECTION_KEYS.iter().any(|known| known.as_bytes() == name));
        Ok(elects || scan.locks.binary_search_by(|lock| lock.key.as_bytes().cmp(key)).is_ok())
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let leased = if self.compare.leased { "These leased keys will never expire" } else { "Leased in the backup" };
        let withheld = self.withheld.warning("Old locks and Patroni's election keys are skipped");
        self.leased.warning(leased).into_iter().chain(withheld).collect()
    }
}
