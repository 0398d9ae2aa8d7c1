//! The content of the members' stores at one revision: hashes and numbers of keys.

use std::time::Duration;

use futures_util::future::{join, join_all};

use crate::base::duration::Span;
use crate::cluster::observed::{MemberSeen, Observed, Standing};
use crate::op::comparison::place_of;
use crate::op::etcd::COMPACTED;
use crate::op::{Call, EtcdAnswer, EtcdOp, Reply, StoreSeen, To, Unwatched};
use crate::transport::Transport;

/// The lowest rate at which etcd hashes a database, in bytes per second. A fast host takes 5 s for 8 GB.
const HASHED_A_SECOND: u64 = 50 << 20;

/// How often members are asked until all are compacted up to the same revision, and the pause between the attempts.
const TRIES: usize = 4;
const PAUSE: Duration = Duration::from_millis(200);

/// Each host (or endpoint, if the inventory has no host for it) with the content of its member's store, or why that is unknown.
pub type Stores = Vec<(String, Result<StoreSeen, String>)>;

/// The stores of all members at a revision; 0: the latest that one of them has. The present content could not be compared: it differs while
/// clients write.
pub async fn all(observed: &Observed, revision: u64, transport: &dyn Transport, bound: Span) -> Stores {
    let revision = match revision {
        0 => observed.highest_revision().unwrap_or(0),
        given => given,
    };
    let members: Vec<&MemberSeen> = observed.members.iter().filter(|seen| seen.member.is_some()).collect();
    let mut stores = Stores::new();
    for attempt in 0..TRIES {
        stores = join_all(members.iter().map(|seen| of_member(seen, revision, transport, bound))).await;
        if attempt + 1 == TRIES || are_comparable(&stores) {
            break;
        }
        transport.pause(PAUSE).await;
    }
    stores
}

/// A hash covers what compaction has left, and a compaction reaches the members one after the other.
fn are_comparable(stores: &Stores) -> bool {
    let mut known = stores.iter().filter_map(|(_, store)| store.as_ref().ok());
    let first = known.next();
    known.all(|store| Some(store.compacted) == first.map(|first| first.compacted))
}

async fn of_member(
    seen: &MemberSeen,
    revision: u64,
    transport: &dyn Transport,
    bound: Span,
) -> (String, Result<StoreSeen, String>) {
    let place = place_of(seen);
    if let (Standing::Unreachable, Some(cause)) = (seen.standing, &seen.cause) {
        return (place, Err(cause.message.clone()));
    }
    (place, store(&seen.endpoint, revision, transport, time_limit(seen, bound)).await)
}

/// The time limit of a query that may read the member's whole database.
pub fn time_limit(seen: &MemberSeen, usual: Span) -> Span {
    Span(usual.0 + Duration::from_secs(seen.db_size.unwrap_or(0) / HASHED_A_SECOND))
}

async fn store(endpoint: &str, revision: u64, transport: &dyn Transport, bound: Span) -> Result<StoreSeen, String> {
    let ask = async |op| {
        let to = To::Etcd { endpoint: endpoint.to_owned(), op };
        let call = Call { to, timeout: bound };
        let reply = transport.perform(&call, &Unwatched).await;
        reply.map_err(|error| error.to_string())
    };
    let (mut hash, count) = join(ask(EtcdOp::HashKv { revision }), ask(EtcdOp::CountKeys { revision })).await;
    if hash.as_ref().is_err_and(|why| why.contains(COMPACTED)) {
        let latest = ask(EtcdOp::HashKv { revision: 0 }).await;
        match latest {
            Ok(Reply::Etcd(EtcdAnswer::Hash { revision: at, .. })) if at == revision => hash = latest,
            // A restore that raises the revision also compacts it, and revoked leases or clients add the next one at once.
            Ok(Reply::Etcd(EtcdAnswer::Hash { compacted, .. })) if compacted == revision => {
                hash = ask(EtcdOp::HashKv { revision: revision + 1 }).await;
            }
            _ => {}
        }
    }
    match (hash?, count?) {
        (
            Reply::Etcd(EtcdAnswer::Hash { hash, revision, compacted }),
            Reply::Etcd(EtcdAnswer::Counted { keys, .. }),
        ) => Ok(StoreSeen { hash, keys, revision, compacted }),
        _ => Err("an answer that is not a hash".to_owned()),
    }
}
