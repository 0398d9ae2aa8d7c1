//! Operations on one etcd endpoint, with their descriptions and etcdctl equivalents. `transport/etcd/rpc.rs` implements
//! them.

use std::sync::Arc;

use super::keys::{KeyState, KeyWrite};
use crate::base::key_pages::KeyRange;
use crate::cluster::certificate::Certificate;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::PermanentKeys;
use crate::cluster::version::Version;

/// The payload of [`EtcdOp::TestWrite`] in bytes: several packets, like an ordinary Kubernetes object.
pub const TEST_WRITE_BYTES: usize = 4096;

#[derive(Clone, Debug, PartialEq)]
pub enum EtcdOp {
    // Queries, which write nothing to the WAL.
    Status,
    /// The member's own list (serializable): works without quorum.
    MemberList,
    /// A linearizable read of one key: proves quorum, and returns the revision.
    LinearizableRead,
    HashKv {
        revision: u64,
    },
    /// Fails unless the user has the root role or authentication is disabled. It requests the hash of a future revision,
    /// which etcd rejects right after it has checked the role. etcd's own queries for roles would write to the WAL.
    CheckRootRole,
    /// The number of keys in this member's own store at a revision (0: now).
    CountKeys {
        revision: u64,
    },
    /// The number of keys that have a lease.
    CountLeasedKeys,
    /// Reads all keys to estimate the size of the database after a compaction and a defragmentation.
    MeasureKeys,
    /// The keys of a range, in their order.
    ListKeys {
        /// etcd counts all its keys, so take a wide one from a `KeyPages`.
        range: KeyRange,
        /// 0 means the latest revision.
        revision: u64,
        limit: u64,
        values: bool,
    },
    /// Reads these keys. Missing keys are skipped.
    ReadKeys {
        keys: Vec<Vec<u8>>,
        /// 0 means the latest revision.
        revision: u64,
        values: bool,
    },
    /// Watches all keys for this long, and returns the keys and sizes of the writes.
    SampleWrites {
        length: std::time::Duration,
    },
    /// A Raft proposal of [`TEST_WRITE_BYTES`] without a put or a delete. It adds an entry to the log, but does not count
    /// as a change, because it never matters whether it was applied.
    TestWrite,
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
    /// Lists the alarms. This is a Raft proposal, so it writes to the WAL, but it changes no data.
    AlarmList,
    /// `member: None`: the alarms of all members, including removed ones.
    AlarmDisarm {
        member: Option<Id>,
        alarm: String,
    },
    /// Rewrites this member's database without its free pages. The member serves no requests meanwhile.
    Defragment {
        /// The call fails if another member responds.
        member: Option<Id>,
    },
    /// Drops the history before this revision. Returns once the pages are freed.
    Compact {
        revision: u64,
    },
    /// Verifies that this member can write and read. It commits a transaction whose condition is never true, so no key
    /// or revision changes, and then makes a linearizable read.
    VerifyWrite,
    /// One transaction, which writes nothing if one of the keys has changed since it was read.
    WriteKeys(Vec<KeyWrite>),
    GrantLease {
        seconds: u64,
    },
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
    /// The operation in a few words, for errors.
    pub fn description(&self) -> &'static str {
        match self {
            Self::Status => "query the status",
            Self::MemberList => "list the members",
            Self::LinearizableRead => "read through the quorum",
            Self::HashKv { .. } => "hash the keys",
            Self::CheckRootRole => "check the root role",
            Self::CountKeys { .. } => "count the keys",
            Self::CountLeasedKeys => "count the leased keys",
            Self::MeasureKeys => "measure the keys",
            Self::ListKeys { .. } => "list keys",
            Self::ReadKeys { .. } => "read keys",
            Self::SampleWrites { .. } => "watch the writes",
            Self::WriteKeys(_) => "write keys",
            Self::GrantLease { .. } => "grant a lease",
            Self::TestWrite => "send a test write",
            Self::VerifyWrite => "write and read",
            Self::MemberAdd { .. } => "add a member",
            Self::MemberRemove { .. } => "remove a member",
            Self::MemberUpdate { .. } => "change a member's peer URLs",
            Self::MemberPromote { .. } => "promote a learner",
            Self::MoveLeader { .. } => "move the leadership",
            Self::AlarmList => "list the alarms",
            Self::AlarmDisarm { .. } => "disarm an alarm",
            Self::Defragment { .. } => "defragment the database",
            Self::Compact { .. } => "compact the history",
            Self::LogEntries { .. } => "write entries to the log",
            Self::Downgrade { .. } => "enable the downgrade",
            Self::CancelDowngrade => "cancel the downgrade",
            Self::Snapshot { .. } => "take a snapshot",
        }
    }

    /// The equivalent etcdctl arguments. `None` for operations on keys, which their actions describe in prose.
    pub fn etcdctl_args(&self, cluster: &ClusterConfig) -> Option<Vec<String>> {
        let argv = |argv: &[&str]| -> Vec<String> { argv.iter().map(ToString::to_string).collect() };
        let peers = |urls: &[String]| format!("--peer-urls={}", urls.join(","));
        Some(match self {
            Self::Status => argv(&["endpoint", "status"]),
            Self::MemberList => argv(&["member", "list"]),
            Self::LinearizableRead | Self::TestWrite | Self::VerifyWrite | Self::LogEntries { .. } => {
                argv(&["endpoint", "health"])
            }
            Self::HashKv { revision } => argv(&["endpoint", "hashkv", &format!("--rev={revision}")]),
            Self::CheckRootRole => argv(&["endpoint", "hashkv"]),
            Self::CountKeys { .. } => argv(&["get", "", "--from-key", "--count-only", "--write-out=fields"]),
            Self::CountLeasedKeys => argv(&["lease", "list"]),
            Self::MeasureKeys => argv(&["get", "", "--from-key"]),
            Self::GrantLease { seconds } => argv(&["lease", "grant", &seconds.to_string()]),
            Self::MemberAdd { peer_urls, learner } => {
                let host = peer_urls.iter().find_map(|url| cluster.host_of_url(url));
                let name = host.map_or("NAME", |host| host.name.as_str());
                let mut add = argv(&["member", "add", name, &peers(peer_urls)]);
                if *learner {
                    add.push("--learner".to_owned());
                }
                add
            }
            Self::MemberRemove { id } => argv(&["member", "remove", &id.to_string()]),
            Self::MemberUpdate { id, peer_urls } => argv(&["member", "update", &id.to_string(), &peers(peer_urls)]),
            Self::MemberPromote { id } => argv(&["member", "promote", &id.to_string()]),
            Self::MoveLeader { to } => argv(&["move-leader", &to.to_string()]),
            Self::AlarmList => argv(&["alarm", "list"]),
            Self::AlarmDisarm { .. } => argv(&["alarm", "disarm"]),
            Self::Defragment { .. } => argv(&["defrag", "--command-timeout=1h"]),
            Self::Compact { revision } => argv(&["compact", "--physical", &revision.to_string()]),
            Self::Downgrade { to } => argv(&["downgrade", "enable", to]),
            Self::CancelDowngrade => argv(&["downgrade", "cancel"]),
            Self::Snapshot { path } => argv(&["snapshot", "save", path]),
            Self::ListKeys { .. } | Self::ReadKeys { .. } | Self::WriteKeys(_) | Self::SampleWrites { .. } => {
                return None;
            }
        })
    }

    pub fn is_change(&self) -> bool {
        !matches!(
            self,
            Self::Status
                | Self::MemberList
                | Self::LinearizableRead
                | Self::HashKv { .. }
                | Self::CheckRootRole
                | Self::CountKeys { .. }
                | Self::CountLeasedKeys
                | Self::MeasureKeys
                | Self::ListKeys { .. }
                | Self::ReadKeys { .. }
                | Self::SampleWrites { .. }
                | Self::TestWrite
                | Self::Snapshot { .. }
        )
    }
}

/// The keys that have a lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeasedCount {
    /// The keys of the leases that were read.
    pub counted: u64,
    /// The estimate for the other leases.
    pub estimated: u64,
    /// The number of all keys afterwards. `None`: there are no leases.
    pub keys_after: Option<u64>,
}

impl LeasedCount {
    /// `keys`: the number of all keys before the leases were read.
    pub fn permanent(self, keys: u64) -> PermanentKeys {
        let after = self.keys_after.unwrap_or(keys);
        PermanentKeys {
            at_least: keys.min(after).saturating_sub(self.counted + self.estimated * 3 / 2),
            at_most: keys.max(after).saturating_sub(self.counted),
        }
    }
}

/// The response to `Status`. Fields that the etcd version lacks are `None`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct EndpointStatus {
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
    /// The CA through which that certificate is trusted.
    pub trusted_ca: Option<Arc<Certificate>>,
}

impl EndpointStatus {
    /// etcd 2 has none. Its `revision` is the index of the v2 store, which is unrelated to revisions after an upgrade.
    pub fn has_database(&self) -> bool {
        self.version.is_none_or(Version::has_v3_api)
    }
}

/// Shared between clones, because the list of every member is passed on several times.
pub type MemberList = Arc<[Member]>;

#[derive(Clone, Debug, PartialEq)]
pub enum EtcdResponse {
    Status(EndpointStatus),
    Members {
        cluster_id: Id,
        members: MemberList,
    },
    Read {
        cluster_id: Id,
        revision: u64,
        /// A login was attempted, and etcd replied that authentication is not enabled.
        auth_disabled: bool,
    },
    /// The linearizable read was denied after it had reached quorum: quorum is proved, but the revision is unknown.
    ReadDenied,
    Hash {
        /// The member that responded, if it is known.
        member: Option<Id>,
        hash: u32,
        revision: u64,
        compacted: u64,
    },
    Counted {
        keys: u64,
        /// The member's present revision.
        revision: u64,
    },
    Leased(LeasedCount),
    /// The bytes of the database pages that the current keys need.
    Measured(u64),
    Keys {
        keys: Vec<KeyState>,
        /// More keys follow.
        more: bool,
        /// The member's present revision.
        revision: u64,
    },
    /// The key and the size in bytes of each write.
    Writes(Vec<(Vec<u8>, u64)>),
    /// The member that raised each alarm, and its kind.
    Alarms(Vec<(Id, String)>),
    /// Whether the transaction was applied.
    Written(bool),
    LeaseGranted(i64),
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
