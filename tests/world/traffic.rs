//! Bursts of traffic, and the key history that results from them and from single writes.
//!
//! A burst is stored as one value, because thousands of sequences could not afford its single writes.

use std::collections::BTreeSet;

use etcdops::etcd_files::key_sample::{KeySample, WriteDigest};

use super::World;
use super::data::{Change, Entry};
use crate::support::past::{MANY_WRITES, Past};
use crate::support::sequence::{Record, Store};

/// A burst updates this many keys in turn.
const HOT_KEYS: u64 = 7;

/// Revisions that are not single writes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Span {
    /// The number of single writes before it.
    pub(super) after: usize,
    pub(super) length: u64,
    /// `None`: a recovery has skipped these revisions.
    pub(super) burst: Option<Burst>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Burst {
    pub(super) id: u64,
    pub(super) past: Past,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Single(u64),
    Hot(u64),
    /// The last write of a burst. It expires at the start of the next one.
    Leased(u64),
}

/// One entry of the key history.
#[derive(Clone, Copy, Debug)]
struct Mutation {
    revision: u64,
    key: Key,
    /// 0 for a deletion.
    created: u64,
    value: u64,
}

#[derive(Clone, Copy)]
pub(super) struct KeyHistory<'a> {
    pub(super) writes: &'a [u64],
    pub(super) spans: &'a [Span],
}

impl KeyHistory<'_> {
    /// The bursts, each with its first and its last revision.
    fn list_bursts(self) -> Vec<(Burst, u64, u64)> {
        let mut bursts = Vec::new();
        let mut earlier = 0;
        for span in self.spans {
            let first = 2 + span.after as u64 + earlier;
            bursts.extend(span.burst.map(|burst| (burst, first, first + span.length - 1)));
            earlier += span.length;
        }
        bursts
    }

    fn compact_revision(self) -> u64 {
        self.list_bursts().iter().rfind(|(burst, ..)| burst.past.compacts).map_or(0, |(.., last)| *last)
    }

    /// The revision of the single write at this position.
    pub(super) fn revision_of(self, position: usize) -> u64 {
        let earlier = self.spans.iter().filter(|span| span.after <= position);
        2 + position as u64 + earlier.map(|span| span.length).sum::<u64>()
    }

    /// The entries up to a revision that compactions have left, the newest first. Of each burst, only the end is
    /// listed.
    fn list_until(self, until: u64) -> Vec<Mutation> {
        let mut all = Vec::new();
        for (position, &number) in self.writes.iter().enumerate() {
            let revision = self.revision_of(position);
            all.push(Mutation { revision, key: Key::Single(number), created: revision, value: number });
        }

        let bursts = self.list_bursts();
        let compacted = self.compact_revision();
        for (position, &(Burst { id, past }, first, last)) in bursts.iter().enumerate() {
            if last < compacted {
                continue;
            }
            if past.has_leases && position > 0 && last > compacted {
                all.push(Mutation {
                    revision: first,
                    key: Key::Leased(bursts[position - 1].0.id),
                    created: 0,
                    value: 0,
                });
            }
            if past.has_leases {
                all.push(Mutation { revision: last, key: Key::Leased(id), created: last, value: id });
            }

            let start = first + u64::from(past.has_leases && position > 0);
            let end = last - u64::from(past.has_leases);
            let end = if last == compacted { end } else { end.min(until) };
            for revision in start.max(end.saturating_sub(HOT_KEYS - 1))..=end {
                let number = (revision - first) % HOT_KEYS;
                all.push(Mutation { revision, key: Key::Hot(number), created: bursts[0].1 + number, value: id });
            }
        }

        all.retain(|mutation| mutation.revision <= until);
        all.sort_by_key(|mutation| std::cmp::Reverse(mutation.revision));
        all
    }

    pub(super) fn sample(self, revisions: &[u64]) -> Vec<KeySample> {
        let sample_at = |&revision: &u64| {
            let mut seen = BTreeSet::new();
            let latest = self.list_until(revision).into_iter().filter(|mutation| seen.insert(mutation.key));
            let writes = latest.map(Mutation::to_digest).collect();
            KeySample { revision, compacted: self.compact_revision(), complete_after: 0, writes }
        };
        revisions.iter().map(sample_at).collect()
    }
}

impl Mutation {
    fn to_digest(self) -> WriteDigest {
        let key = match self.key {
            Key::Hot(number) => number,
            Key::Single(number) | Key::Leased(number) => HOT_KEYS + number,
        };
        WriteDigest {
            revision: self.revision,
            sub: 0,
            key: key.try_into().unwrap(),
            created: self.created,
            version: self.revision,
            checksum: self.value.try_into().unwrap(),
        }
    }
}

impl World {
    pub fn enable_auth(&self) {
        self.state().latent.has_auth = true;
    }

    /// Sends one burst, if the host's member is the leader.
    pub fn send_traffic(&self, host: &str, past: Past) {
        self.with_host(host, |state, index| {
            let Some(leader) = state.hosts[index].process.as_ref().filter(|process| process.leads && process.joined)
            else {
                return;
            };
            let members: Vec<usize> = leader.links.keys().copied().chain([index]).collect();

            // A refused request takes a Raft index, but no revision.
            let requests = usize::try_from(past.writes).unwrap() + if past.has_refusals { 2 } else { 0 };
            let data = &mut state.data_dirs[leader.data];
            let filler = Entry { term: data.term, change: Change::Noop };
            data.entries.extend(std::iter::repeat_n(filler, requests - 1));
            state.next_write += 1;
            state.propose(index, Change::Burst(Burst { id: state.next_write, past }));

            for member in members.into_iter().filter(|_| past.has_raft_snapshots) {
                let Some(data) = state.current_data(member) else { continue };
                let data = &mut state.data_dirs[data];
                data.raft_snapshot = data.commit;
                data.sends_snapshot = true;
                if past.writes > MANY_WRITES {
                    data.purge_wal();
                }
            }
        });
    }

    /// The store that the host's member serves, if it is the leader.
    pub fn read_store(&self, host: &str) -> Option<Store> {
        self.with_host(host, |state, index| {
            let leader = state.hosts[index].process.as_ref().filter(|process| process.leads && process.joined)?;
            let applied = &state.data_dirs[leader.data].applied;

            let mut store = Store { revision: applied.revision(), ..Store::default() };
            for Mutation { revision, key, value, .. } in applied.key_history().list_until(u64::MAX) {
                if !matches!(key, Key::Leased(_)) {
                    let record = Record { value: value.to_string(), mod_revision: revision };
                    store.keys.entry(format!("{key:?}")).or_insert(record);
                }
            }
            Some(store)
        })
    }
}
