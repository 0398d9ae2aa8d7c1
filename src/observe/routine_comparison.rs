//! The routine hash comparison, which runs even if no difference is suspected.

use std::time::Duration;

use futures_util::future::{Either, select};
use jiff::{SignedDuration, Timestamp};

use super::hashes::AgreedHash;
use super::record::LastKnown;
use super::{Evidence, stores};
use crate::base::duration::Span;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::op::comparison::{Comparison, host_or_endpoint, is_started_voter};
use crate::transport::Transport;

/// A database up to this size in bytes is hashed within about 50 ms.
const MAX_SMALL_DB_BYTES: u64 = 64 << 20;

/// A large database is compared once after a member starts, if it started within this window or after the record was
/// saved.
const RECENT_START_WINDOW: SignedDuration = SignedDuration::from_hours(1);

/// A compaction that is still running can change a hash, so a difference is confirmed after this pause.
const CONFIRM_DELAY: Duration = Duration::from_millis(200);

/// Why the hashes were not compared if one is missing.
pub(super) const MISSING_HASH_REASON: &str = "not all members reported one; --deep shows why";

/// When a database above 64 MiB is hashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LargeDatabasePolicy {
    AfterRestart,
    Always,
}

/// Compares the healthy voters. Returns whether they seem to differ. Any other result goes into `evidence`.
pub(super) async fn suggests_difference(
    evidence: &mut Evidence,
    record: Option<&mut LastKnown>,
    transport: &dyn Transport,
    timeout: Span,
    large: LargeDatabasePolicy,
) -> bool {
    let observed = select_healthy_voters(&evidence.observed);
    if observed.members.len() <= 1 {
        if let Some(record) = record {
            record_hash_of_only_voter(evidence, &observed, record, transport, timeout).await;
        }
        return false;
    }

    let is_comparable = observed.quorum_verified && observed.doubt.difference.is_none();
    let Some(revision) = observed.members.iter().filter_map(|state| state.revision).min().filter(|_| is_comparable)
    else {
        return false;
    };

    if observed.lowest_version().is_some_and(|version| !version.can_hash_keys()) {
        evidence.routine_comparison = Some(Err("etcd has hashes only from 3.3 on"));
        return false;
    }

    let start = latest_start(evidence, &observed);
    let is_restarted = start.is_some_and(|start| is_unchecked(start, record.as_deref(), transport.now()));
    if !is_small(&observed) && !is_restarted && large == LargeDatabasePolicy::AfterRestart {
        evidence.routine_comparison = Some(Err("a database above 64 MiB needs --deep"));
        return false;
    }

    let Some(found) = hash_in_time(&observed, revision, transport, timeout).await else {
        evidence.routine_comparison = Some(Err("not enough time; use --deep or --timeout"));
        return false;
    };

    let names: Vec<String> = observed.members.iter().map(host_or_endpoint).collect();
    if found.differs() {
        transport.pause(CONFIRM_DELAY).await;
        return true;
    }

    if found.verified_among(&names).unknown.is_empty() {
        evidence.routine_comparison = Some(Ok(names));
        if let Some(record) = record {
            record_hash(record, &found, &observed, start);
        }
    } else {
        evidence.routine_comparison = Some(Err(MISSING_HASH_REASON));
    }
    false
}

/// The revision of the recorded hash, if the voters now agree on another one. They are asked only after a restart,
/// because a running etcd cannot change its past.
pub async fn find_refuted_revision(
    evidence: &Evidence,
    record: &LastKnown,
    transport: &dyn Transport,
    timeout: Span,
) -> Option<u64> {
    let then = record.hashes.agreed?;
    let observed = select_healthy_voters(&evidence.observed);
    let has_passed = observed.cluster_id == record.cluster_id && observed.read_revision >= Some(then.revision);
    if !has_passed || !is_small(&observed) || is_checked(latest_start(evidence, &observed)?, record) {
        return None;
    }

    let found = hash_in_time(&observed, then.revision, transport, timeout).await?;
    let now = AgreedHash::from_comparison(&found, &observed)?;
    // A compaction changes the hash of an old revision.
    (now.compacted == then.compacted && now.hash != then.hash).then_some(then.revision)
}

fn select_healthy_voters(observed: &Observed) -> Observed {
    let mut healthy = observed.clone();
    healthy.members.retain(|state| is_started_voter(state) && state.standing == MemberHealth::Healthy);
    healthy
}

async fn hash_in_time(
    observed: &Observed,
    revision: u64,
    transport: &dyn Transport,
    timeout: Span,
) -> Option<Comparison> {
    let hashing = Box::pin(stores::hash_members(observed, revision, transport, timeout));
    match select(hashing, transport.pause(timeout.0)).await {
        Either::Left((found, _)) => Some(Comparison::from_stores(revision, found)),
        Either::Right(_) => None,
    }
}

/// A single voter can be compared only with its own past.
async fn record_hash_of_only_voter(
    evidence: &Evidence,
    observed: &Observed,
    record: &mut LastKnown,
    transport: &dyn Transport,
    timeout: Span,
) {
    let Some(revision) = observed.read_revision.filter(|_| is_small(observed)) else { return };
    if let Some(found) = hash_in_time(observed, revision, transport, timeout).await {
        record_hash(record, &found, observed, latest_start(evidence, observed));
    }
}

fn record_hash(record: &mut LastKnown, found: &Comparison, observed: &Observed, start: Option<i64>) {
    record.hashes.checked_start = start.or(record.hashes.checked_start);
    record.keep_agreed_hash(AgreedHash::from_comparison(found, observed), observed);
}

fn is_small(observed: &Observed) -> bool {
    observed.members.iter().all(|state| state.db_size_in_use.or(state.db_size) <= Some(MAX_SMALL_DB_BYTES))
}

/// In seconds since the epoch. `None`: the metrics were not read.
#[expect(clippy::cast_possible_truncation, reason = "fractions of a second do not matter")]
fn latest_start(evidence: &Evidence, observed: &Observed) -> Option<i64> {
    let metrics = observed.members.iter().filter_map(|state| evidence.metrics.get(&state.endpoint));
    metrics.filter_map(|metrics| Some(metrics.value("process_start_time_seconds")? as i64)).max()
}

fn is_checked(start: i64, record: &LastKnown) -> bool {
    // The kernel's start time of one process can vary by a second.
    record.hashes.checked_start.is_some_and(|checked| start <= checked + 1)
}

fn is_unchecked(start: i64, record: Option<&LastKnown>, now: Timestamp) -> bool {
    let is_checked = record.is_some_and(|record| is_checked(start, record));
    let recorded = record.and_then(|record| record.at.parse::<Timestamp>().ok());
    let since = recorded.map_or(i64::MAX, Timestamp::as_second).min(now.as_second() - RECENT_START_WINDOW.as_secs());
    !is_checked && start >= since
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observed::MemberState;

    #[test]
    fn a_database_is_small_up_to_64_mib() {
        let with_size = |size| {
            let member = MemberState { db_size_in_use: Some(size), ..MemberState::default() };
            is_small(&Observed { members: vec![member], ..Observed::default() })
        };
        assert_eq!([64 << 20, (64 << 20) + 1].map(with_size), [true, false]);
    }

    #[test]
    fn a_large_database_is_compared_once_after_a_restart() {
        let now = Timestamp::from_second(100_000).unwrap();
        assert!(is_unchecked(96_400, None, now));
        assert!(!is_unchecked(96_399, None, now));
        let mut record = LastKnown { at: Timestamp::from_second(80_000).unwrap().to_string(), ..LastKnown::default() };
        assert!(is_unchecked(90_000, Some(&record), now));
        record.hashes.checked_start = Some(90_000);
        assert!(!is_unchecked(90_000, Some(&record), now));
        assert!(is_unchecked(99_000, Some(&record), now));
    }
}
