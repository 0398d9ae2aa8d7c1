//! Identifies entries across the WALs of several members.
//!
//! A term and an index are not enough, because a cluster that was rolled back or created again uses them a second time.
//! The ID of a request does not repeat: it consists of the proposing member, the millisecond at which that process
//! started, and a counter.

use std::collections::VecDeque;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct EntryId {
    pub term: u64,
    pub index: u64,
    /// 0: the entry is not a request to the v3 store.
    pub request: u64,
}

/// The entries by which a WAL is compared with another one. All of them follow the last snapshot from a leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct WalSample {
    /// The first request that was read of each term, and the entries that were looked up.
    pub entries: Vec<EntryId>,
    /// No request to the v3 store follows this one.
    pub last_request: Option<EntryId>,
}

impl WalSample {
    pub fn iter(&self) -> impl Iterator<Item = &EntryId> {
        self.entries.iter().chain(&self.last_request)
    }

    pub fn find(&self, index: u64) -> Option<&EntryId> {
        self.iter().find(|entry| entry.index == index)
    }
}

/// Builds a [`WalSample`] while the records are read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WalSampler {
    wanted_indexes: Vec<u64>,
    entries: Vec<EntryId>,
    /// The last committed request, and all later ones. A new leader may replace those.
    recent_requests: VecDeque<EntryId>,
}

impl WalSampler {
    pub(super) fn new(wanted_indexes: Vec<u64>) -> Self {
        Self { wanted_indexes, ..Self::default() }
    }

    /// Adds an entry, which replaces an earlier one with its index and all after that.
    pub(super) fn push(&mut self, entry: EntryId) {
        while self.entries.last().is_some_and(|last| last.index >= entry.index) {
            self.entries.pop();
        }
        while self.recent_requests.back().is_some_and(|last| last.index >= entry.index) {
            self.recent_requests.pop_back();
        }

        let is_request = entry.request != 0;
        let is_first_of_term = self.recent_requests.back().is_none_or(|last| last.term != entry.term);
        if (is_request && is_first_of_term) || self.wanted_indexes.contains(&entry.index) {
            self.entries.push(entry);
        }
        if is_request {
            self.recent_requests.push_back(entry);
        }
    }

    pub(super) fn commit(&mut self, index: u64) {
        while self.recent_requests.get(1).is_some_and(|next| next.index <= index) {
            self.recent_requests.pop_front();
        }
    }

    /// A leader has replaced the database, so the entries so far say nothing about its content.
    pub(super) fn forget_entries(&mut self) {
        self.entries.clear();
        self.recent_requests.clear();
    }

    pub(super) fn finish(self) -> WalSample {
        WalSample { last_request: self.recent_requests.back().copied(), entries: self.entries }
    }
}
