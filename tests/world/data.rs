//! The contents of data directories and snapshots: the Raft log, and the state that results from its committed entries.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::OnceLock;

use etcdops::cluster::inventory::address::parse_address;
use etcdops::cluster::member::Member;
use etcdops::cluster::version::Version;
use etcdops::op::etcd::MemberList;

use super::shared::Shared;
use super::traffic::{Burst, KeyHistory, Span};

/// The content of a data directory.
#[derive(Clone, Debug)]
pub(super) struct MemberData {
    pub(super) cluster: u64,
    pub(super) member: u64,
    pub(super) term: u64,
    pub(super) entries: Shared<Vec<Entry>>,
    pub(super) commit: usize,
    pub(super) applied: Applied,
    /// The cluster version, on which the members have agreed.
    pub(super) version: Version,
    /// After a kill, the database can hold a last write that the WAL does not record as committed.
    pub(super) was_killed: bool,
    /// A Raft snapshot has truncated the log, so a joining member receives the database instead.
    pub(super) sends_snapshot: bool,
    /// The last entry that the newest raft snapshot covers.
    pub(super) raft_snapshot: usize,
    /// The number of entries at the start of the log that are not in the WAL.
    pub(super) purged: usize,
    /// While it replayed the whole log, 3.5 has marked its members as removed. 3.6 then refuses to start.
    pub(super) has_wrongly_removed_members: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Entry {
    pub(super) term: u64,
    pub(super) change: Change,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Change {
    Noop,
    /// An entry in the v2 format. It is either a client request or one of etcd's own entries.
    V2Entry {
        request: bool,
    },
    Write(u64),
    Burst(Burst),
    /// The revisions of a restored snapshot that are not single writes, and their number.
    Inherit(Vec<Span>, u64),
    Delete(u64),
    /// A deleted key is written again.
    Restore(u64),
    /// A restore raised the revision.
    Bump(u64),
    /// A request with this ID that a recovery appended to revoke leases.
    Revoke(u64),
    Add(Box<Member>),
    Remove(u64),
    Update(u64, Vec<String>),
    Promote(u64),
    /// A member publishes its name and client URLs.
    Publish(u64, String, Vec<String>),
}

/// The members, by ID.
#[derive(Clone, Debug, Default)]
pub(super) struct Members {
    by_id: Shared<BTreeMap<u64, Member>>,
    /// Caches the members as a list.
    listed: OnceLock<MemberList>,
}

impl Members {
    pub(super) fn list(&self) -> &MemberList {
        self.listed.get_or_init(|| self.by_id.values().cloned().collect())
    }
}

impl Deref for Members {
    type Target = BTreeMap<u64, Member>;

    fn deref(&self) -> &Self::Target {
        &self.by_id
    }
}

impl DerefMut for Members {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.listed.take();
        &mut self.by_id
    }
}

/// The result of the committed entries.
#[derive(Clone, Debug, Default)]
pub(super) struct Applied {
    pub(super) members: Members,
    pub(super) removed: BTreeSet<u64>,
    pub(super) writes: Shared<Vec<u64>>,
    pub(super) bumped: u64,
    pub(super) spans: Vec<Span>,
    pub(super) index: usize,
    /// The leases of old locks are revoked.
    pub(super) revoked: bool,
    /// This member was given a peer URL that cannot be parsed. Every other member panics when it applies that entry.
    pub(super) member_with_invalid_url: Option<u64>,
    /// Nonzero if a value in the database differs from the log. A member that receives this database inherits the
    /// corruption.
    pub(super) damage: u64,
}

/// The content of a snapshot file.
#[derive(Clone, Debug)]
pub(super) struct Snapshot {
    pub(super) writes: Shared<Vec<u64>>,
    pub(super) bumped: u64,
    pub(super) spans: Vec<Span>,
    pub(super) version: Version,
    /// Alarms survive snapshot and restore.
    pub(super) alarms: BTreeSet<(u64, String)>,
}

/// A new store is at revision 1, and each write adds one.
fn revision(writes: &[u64], bumped: u64) -> u64 {
    1 + writes.len() as u64 + bumped
}

impl Snapshot {
    pub(super) fn revision(&self) -> u64 {
        revision(&self.writes, self.bumped)
    }

    /// The revision must be that of a single write.
    pub(super) fn rewind_to(&self, revision: u64) -> Self {
        let history = KeyHistory { writes: &self.writes, spans: &self.spans };
        let count = (0..self.writes.len()).take_while(|position| history.revision_of(*position) <= revision).count();

        let mut earlier = self.clone();
        earlier.writes.truncate(count);
        earlier.spans.retain(|span| span.after < count);
        earlier.bumped = earlier.spans.iter().map(|span| span.length).sum();
        earlier
    }
}

impl Applied {
    pub(super) fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.list().iter().filter(|member| !member.learner)
    }

    pub(super) fn voter_count(&self) -> usize {
        self.voters().count()
    }

    pub(super) fn revision(&self) -> u64 {
        revision(&self.writes, self.bumped)
    }

    pub(super) fn key_history(&self) -> KeyHistory<'_> {
        KeyHistory { writes: &self.writes, spans: &self.spans }
    }

    /// Identifies the keys. The digests of files are computed from this text.
    pub(super) fn describe_keys(&self) -> String {
        let bursts = self.spans.iter().filter_map(|span| span.burst);
        bursts.fold(format!("{:?}", self.writes), |text, burst| format!("{text}{burst:?}"))
    }

    pub(super) fn add_span(&mut self, length: u64, burst: Option<Burst>) {
        self.spans.push(Span { after: self.writes.len(), length, burst });
        self.bumped += length;
    }

    /// Applies one committed entry.
    pub(super) fn apply(&mut self, change: &Change) {
        self.index += 1;
        match change {
            Change::Noop | Change::V2Entry { .. } => {}
            Change::Write(number) => self.writes.push(*number),
            Change::Delete(number) => {
                if let Ok(position) = self.writes.binary_search(number) {
                    self.writes.remove(position);
                    // The deletion has a revision too.
                    self.bumped += 2;
                }
            }
            Change::Restore(number) => {
                if let Err(position) = self.writes.binary_search(number) {
                    self.writes.insert(position, *number);
                }
            }
            Change::Revoke(_) => self.revoked = true,
            Change::Bump(by) => self.add_span(*by, None),
            Change::Burst(burst) => self.add_span(burst.past.writes, Some(*burst)),
            Change::Inherit(spans, bumped) => {
                self.spans.clone_from(spans);
                self.bumped = *bumped;
            }
            Change::Add(member) => {
                self.members.insert(member.id.0, (**member).clone());
            }
            Change::Remove(id) => {
                self.members.remove(id);
                self.removed.insert(*id);
            }
            Change::Update(id, urls) => {
                if urls.iter().any(|url| parse_address(url, false).is_err()) {
                    self.member_with_invalid_url = Some(*id);
                }
                if let Some(member) = self.members.get_mut(id) {
                    member.peer_urls.clone_from(urls);
                }
            }
            Change::Promote(id) => {
                if let Some(member) = self.members.get_mut(id) {
                    member.learner = false;
                }
            }
            Change::Publish(id, name, urls) => {
                if let Some(member) = self.members.get_mut(id) {
                    member.name.clone_from(name);
                    member.client_urls.clone_from(urls);
                }
            }
        }
    }
}

impl MemberData {
    /// Simulates a start with `force-new-cluster`, which truncates the log at its commit index and removes the other
    /// members.
    ///
    /// The database of a killed member keeps its last write, even if the log loses it. Older versions do not remove
    /// learners.
    pub(super) fn force_new_cluster(&mut self, writes_snapshot: bool) {
        self.commit = self.log_commit();
        self.entries.truncate(self.commit);
        self.applied.index = self.commit;

        let own = self.member;
        let keeps_learners = self.version < Version::new(3, 5, 25)
            || (Version::new(3, 6, 0)..Version::new(3, 6, 6)).contains(&self.version);
        let stays = |member: &Member| member.id.0 == own || member.learner && keeps_learners;
        let members = self.applied.members.values();
        let others: Vec<u64> = members.filter(|member| !stays(member)).map(|member| member.id.0).collect();
        let term = self.term;
        let removals = others.into_iter().map(|id| Entry { term, change: Change::Remove(id) });
        self.entries.extend(removals);

        self.sends_snapshot |= writes_snapshot;
        self.commit_to(self.entries.len());
    }

    /// The commit index in the WAL. It lags by one if the member was killed right after it applied a write.
    pub(super) fn log_commit(&self) -> usize {
        let last = self.commit.checked_sub(1).and_then(|last| self.entries.get(last));
        let is_write = matches!(last.map(|entry| &entry.change), Some(Change::Write(_)));
        self.commit - usize::from(self.was_killed && is_write)
    }

    pub(super) fn last_term(&self) -> u64 {
        self.entries.last().map_or(0, |entry| entry.term)
    }

    pub(super) fn commit_to(&mut self, index: usize) {
        let index = index.min(self.entries.len());
        if index > self.commit {
            self.commit = index;
            self.was_killed = false;
        }
        for entry in &self.entries[self.applied.index.min(self.commit)..self.commit] {
            self.applied.apply(&entry.change);
        }
    }
}
