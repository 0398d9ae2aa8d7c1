//! One RPC to one endpoint.

use std::sync::Arc;

use super::keys::{KeySeen, KeyWrite};
use crate::cluster::member::{Id, Member};
use crate::cluster::version::Version;

/// etcd's message for a compacted revision. Before 3.4.27 and 3.5.10, etcd also sends it for the hash of exactly the revision up to which it
/// has compacted. That hash can then only be queried as the latest one (revision 0).
pub const COMPACTED: &str = "required revision has been compacted";

#[derive(Clone, Debug, PartialEq)]
pub enum EtcdOp {
    // Looks, which write nothing to the log.
    Status,
    /// The member's own list (serializable): works without quorum.
    MemberList,
    /// A linearizable read of one key: proves quorum, and returns the revision.
    LinearizableRead,
    HashKv {
        revision: u64,
    },
    /// The number of keys in this member's own store at a revision (0: now).
    CountKeys {
        revision: u64,
    },
    /// The names of keys, in their order, without their values.
    ListKeys {
        from: Vec<u8>,
        /// Empty: to the end.
        below: Vec<u8>,
        /// 0: now.
        revision: u64,
        limit: u64,
    },
    /// These keys, if they exist.
    ReadKeys {
        keys: Vec<Vec<u8>>,
        /// 0: now.
        revision: u64,
        values: bool,
    },
    // Changes.
    MemberAdd {
        peer_urls: Vec<String>,
        learner: bool,
    },
    MemberRemove {
        id: Id,
    },
    MemberUpdate {
        id: Id,
        peer_urls: Vec<String>,
    },
    MemberPromote {
        id: Id,
    },
    /// Must go to the leader.
    MoveLeader {
        to: Id,
    },
    /// `member: None`: the alarms of all members, including removed ones.
    AlarmDisarm {
        member: Option<Id>,
        alarm: String,
    },
    /// Rewrites this member's database without its free pages. The member answers no requests meanwhile.
    Defragment,
    /// Drops the history of all keys before this revision. The answer comes when the pages are free.
    Compact {
        revision: u64,
    },
    /// Proves that this member can write and read: a transaction whose condition is never true goes through the log of all members, but
    /// changes no key and no revision. A linearizable read follows.
    Prove,
    /// One transaction, which writes nothing if one of the keys has changed since it was read.
    WriteKeys(Vec<KeyWrite>),
    /// Writes this many entries to the log that change no key and no revision.
    LogEntries {
        count: u32,
    },
    /// Makes the cluster convert its data for an older minor version, such as `3.5`.
    Downgrade {
        to: String,
    },
    CancelDowngrade,
    /// Streams to a file on the bastion; partial files are never visible under `path`.
    Snapshot {
        path: String,
    },
}

impl EtcdOp {
    pub fn is_change(&self) -> bool {
        !matches!(
            self,
            Self::Status
                | Self::MemberList
                | Self::LinearizableRead
                | Self::HashKv { .. }
                | Self::CountKeys { .. }
                | Self::ListKeys { .. }
                | Self::ReadKeys { .. }
                | Self::Snapshot { .. }
        )
    }
}

/// The answer of Status; fields that a version lacks are `None`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StatusAnswer {
    pub cluster_id: u64,
    pub member_id: u64,
    pub version: Option<Version>,
    /// Bytes.
    pub db_size: u64,
    /// Bytes.
    pub db_size_in_use: Option<u64>,
    /// Bytes.
    pub db_quota: Option<u64>,
    /// `None`: the member knows no leader.
    pub leader: Option<Id>,
    pub raft_term: u64,
    pub raft_index: u64,
    pub raft_applied_index: Option<u64>,
    pub learner: bool,
    /// etcd's texts in Status.errors; `None` before 3.4.
    pub errors: Option<Vec<String>>,
    /// The target version of an active downgrade; reported by 3.6 and later.
    pub downgrade_to: Option<Version>,
    /// Revision in the response header.
    pub revision: u64,
    /// The expiry of the certificate that the endpoint presents; `None` without TLS.
    pub certificate_not_after: Option<jiff::Timestamp>,
}

/// Shared between clones, because the list of every member is passed on several times.
pub type MemberList = Arc<[Member]>;

#[derive(Clone, Debug, PartialEq)]
pub enum EtcdAnswer {
    Status(StatusAnswer),
    Members {
        cluster_id: Id,
        members: MemberList,
    },
    Read {
        cluster_id: Id,
        revision: u64,
    },
    /// The linearizable read was denied after it had reached quorum: quorum is proved, but the revision is unknown.
    ReadDenied,
    Hash {
        hash: u32,
        revision: u64,
        compacted: u64,
    },
    Counted {
        keys: u64,
        /// The member's present revision.
        revision: u64,
    },
    Keys {
        keys: Vec<KeySeen>,
        /// More keys follow.
        more: bool,
        /// The member's present revision.
        revision: u64,
    },
    /// Whether the transaction was carried out.
    Written(bool),
    Added {
        id: Id,
    },
    Done,
    /// Bytes of the database file.
    Defragmented {
        before: u64,
        after: u64,
    },
    Snapshot {
        bytes: u64,
        sha256: String,
        blake3: String,
        revision: u64,
    },
}
