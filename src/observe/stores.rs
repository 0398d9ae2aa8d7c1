//! Reads the hash and key count of each member's store at a common revision.

use std::time::Duration;

use futures_util::future::join;

use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::cluster::member::Id;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::op::comparison::host_or_endpoint;
use crate::op::{Call, CallError, CallTarget, EtcdOp, EtcdResponse, Fault, NoProgress, Rejection, Reply, StoreState};
use crate::transport::Transport;
use crate::transport::target::DialError;

/// The lowest rate at which etcd hashes a database, in bytes per second. A fast host takes 5 s for 8 GB.
const MIN_HASH_BYTES_PER_SECOND: u64 = 50 << 20;

/// Hashing is retried until all members have the same compact revision.
const MAX_ATTEMPTS: usize = 4;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Each member's store state or error, by host name. The endpoint is used if the inventory has no host for it.
pub type Stores = Vec<(String, Result<StoreState, String>)>;

/// Hashes all members at `revision`, where 0 means the highest observed one. A fixed revision keeps the hashes
/// comparable while clients write.
pub async fn hash_members(observed: &Observed, revision: u64, transport: &dyn Transport, timeout: Span) -> Stores {
    let revision = match revision {
        0 => observed.highest_revision().unwrap_or(0),
        given => given,
    };
    let members: Vec<&MemberState> = observed.members.iter().filter(|state| state.member.is_some()).collect();
    let mut stores = Stores::new();
    for attempt in 0..MAX_ATTEMPTS {
        stores = join_all(members.iter().map(|state| hash_member(state, revision, transport, timeout))).await;
        if attempt + 1 == MAX_ATTEMPTS || are_comparable(&stores) {
            break;
        }
        let read =
            members.iter().zip(&mut stores).filter_map(|(state, (_, store))| Some((state, store.as_mut().ok()?)));
        let idle = read.filter(|(_, store)| store.revision == revision);
        join_all(idle.map(|(state, store)| StoreReader::new(state, transport, timeout).rehash(store))).await;
        if are_comparable(&stores) {
            break;
        }
        transport.pause(RETRY_DELAY).await;
    }
    stores
}

/// Whether all stores have the same compact revision. Compaction changes the hash, and reaches the members at different
/// times.
fn are_comparable(stores: &Stores) -> bool {
    let mut known = stores.iter().filter_map(|(_, store)| store.as_ref().ok());
    let first = known.next();
    known.all(|store| Some(store.compacted) == first.map(|first| first.compacted))
}

async fn hash_member(
    state: &MemberState,
    revision: u64,
    transport: &dyn Transport,
    timeout: Span,
) -> (String, Result<StoreState, String>) {
    let name = host_or_endpoint(state);
    if let (MemberHealth::Unreachable, Some(cause)) = (state.standing, &state.cause) {
        return (name, Err(cause.message.clone()));
    }
    if let Some(version) = state.version.filter(|version| !version.can_hash_keys()) {
        return (name, Err(format!("etcd {version} has no hashes")));
    }
    (name, StoreReader::new(state, transport, timeout).read(revision).await.map_err(|error| error.to_string()))
}

/// The time limit of a query that may read the member's whole database.
pub fn scaled_timeout(state: &MemberState, usual: Span) -> Span {
    Span(usual.0 + Duration::from_secs(state.db_size.unwrap_or(0) / MIN_HASH_BYTES_PER_SECOND))
}

/// etcd's hash of a store.
#[derive(Clone, Copy, Debug)]
pub struct StoreHash {
    pub hash: u32,
    /// The member's present revision.
    pub revision: u64,
    /// Hashes are comparable only at the same compact revision.
    pub compacted: u64,
}

/// Queries the store of one member.
pub struct StoreReader<'a> {
    endpoint: &'a str,
    member: Option<Id>,
    transport: &'a dyn Transport,
    timeout: Span,
}

impl<'a> StoreReader<'a> {
    /// The timeout is extended for the size of the member's database.
    pub fn new(member: &'a MemberState, transport: &'a dyn Transport, timeout: Span) -> Self {
        Self { endpoint: &member.endpoint, member: member.id(), transport, timeout: scaled_timeout(member, timeout) }
    }

    pub async fn count_keys(&self, revision: u64) -> Result<u64, CallError> {
        match self.query(EtcdOp::CountKeys { revision }).await? {
            Reply::Etcd(EtcdResponse::Counted { keys, .. }) => Ok(keys),
            _ => Err(self.unexpected_reply()),
        }
    }

    /// The hash of exactly this revision. See [`Rejection::Compacted`] for the second query.
    pub async fn hash(&self, revision: u64) -> Result<StoreHash, CallError> {
        match self.query_hash(revision).await {
            Err(error) if error.is(Rejection::Compacted) => {
                self.query_hash(0).await.ok().filter(|latest| latest.revision == revision).ok_or(error)
            }
            result => result,
        }
    }

    /// Reads the hash and key count at revision `at`. Falls back to the hash of the next revision if `at` is compacted.
    async fn read(&self, at: u64) -> Result<StoreState, CallError> {
        let (hash, keys) = join(self.hash(at), self.count_keys(at)).await;
        let StoreHash { hash, revision, compacted } = match hash {
            // A restore that raises the revision also compacts it, and revoked leases or clients add the next one at once.
            Err(error) if error.is(Rejection::Compacted) => {
                self.query_hash(at + 1).await.ok().filter(|next| next.compacted == at).ok_or(error)?
            }
            result => result?,
        };
        Ok(StoreState { hash, keys: keys?, revision, compacted })
    }

    /// Since 3.5, etcd returns the hash that it cached before it compacted a revision, unless the member was restarted
    /// or has joined since. A query for the latest revision bypasses that cache.
    async fn rehash(self, store: &mut StoreState) {
        if let Some(latest) = self.query_hash(0).await.ok().filter(|latest| latest.revision == store.revision) {
            (store.hash, store.compacted) = (latest.hash, latest.compacted);
        }
    }

    async fn query_hash(&self, revision: u64) -> Result<StoreHash, CallError> {
        match self.query(EtcdOp::HashKv { revision }).await? {
            Reply::Etcd(EtcdResponse::Hash { member, hash, revision, compacted }) => match self.member.zip(member) {
                Some((expected, found)) if expected != found => {
                    Err(DialError::wrong_member(expected, found).in_call("hash the keys", self.endpoint))
                }
                _ => Ok(StoreHash { hash, revision, compacted }),
            },
            _ => Err(self.unexpected_reply()),
        }
    }

    async fn query(&self, op: EtcdOp) -> Result<Reply, CallError> {
        let call = Call { to: CallTarget::Etcd { endpoint: self.endpoint.to_owned(), op }, timeout: self.timeout };
        self.transport.perform(&call, &NoProgress).await
    }

    fn unexpected_reply(&self) -> CallError {
        CallError::new(Fault::InvalidResponse, "read the store", self.endpoint, "unexpected reply")
    }
}
