//! The routine hash comparison, which runs even if no difference is suspected.

use std::time::Duration;

use futures_util::future::{Either, select};
use jiff::{SignedDuration, Timestamp};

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
    let mut observed = evidence.observed.clone();
    observed.members.retain(|state| is_started_voter(state) && state.standing == MemberHealth::Healthy);
    let is_comparable = observed.quorum_verified && observed.members.len() > 1 && observed.doubt.difference.is_none();
    let Some(revision) = observed.members.iter().filter_map(|state| state.revision).min().filter(|_| is_comparable)
    else {
        return false;
    };

    if observed.lowest_version().is_some_and(|version| !version.can_hash_keys()) {
        evidence.routine_comparison = Some(Err("etcd has hashes only from 3.3 on"));
        return false;
    }

    let start = latest_start(evidence, &observed).filter(|_| !is_small(&observed));
    let is_restarted = start.is_some_and(|start| is_unchecked(start, record.as_deref(), transport.now()));
    if !is_small(&observed) && !is_restarted && large == LargeDatabasePolicy::AfterRestart {
        evidence.routine_comparison = Some(Err("a database above 64 MiB needs --deep"));
        return false;
    }

    let hashing = Box::pin(stores::hash_members(&observed, revision, transport, timeout));
    let Either::Left((found, _)) = select(hashing, transport.pause(timeout.0)).await else {
        evidence.routine_comparison = Some(Err("not enough time; use --deep or --timeout"));
        return false;
    };

    let names: Vec<String> = observed.members.iter().map(host_or_endpoint).collect();
    let found = Comparison::from_stores(revision, found);
    if found.differs() {
        transport.pause(CONFIRM_DELAY).await;
        return true;
    }

    if found.verified_among(&names).unknown.is_empty() {
        evidence.routine_comparison = Some(Ok(names));
        if let (Some(record), Some(start)) = (record, start) {
            record.hashes.checked_start = Some(start);
        }
    } else {
        evidence.routine_comparison = Some(Err(MISSING_HASH_REASON));
    }
    false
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

fn is_unchecked(start: i64, record: Option<&LastKnown>, now: Timestamp) -> bool {
    // The kernel's start time of one process can vary by a second.
    let is_checked = record.and_then(|record| record.hashes.checked_start).is_some_and(|checked| start <= checked + 1);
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
