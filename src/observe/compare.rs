//! Detects diverged members. Their statuses can suggest a difference, and hashes at a common revision confirm it.

use std::collections::BTreeMap;

use crate::base::duration::Span;
use crate::base::sort::StableSort;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::observe::hashes::AgreedHash;
use crate::observe::record::LastKnown;
use crate::observe::{Depth, Evidence, observe, observe_with_evidence, routine_comparison, stores};
use crate::op::StoreState;
use crate::op::comparison::{CORRUPT, host_or_endpoint, is_started_voter};
use crate::transport::Transport;

pub use super::routine_comparison::{LargeDatabasePolicy, find_refuted_revision};
pub use crate::op::comparison::{Comparison, EqualMembers};

/// When hashes are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HashPolicy {
    /// Only after an alarm, a loss, an earlier difference or inconsistent statuses.
    InDoubt,
    /// Like `InDoubt`, and also if the database is small or a member has restarted.
    Routine,
    Always,
}

/// Compares the members as `hashing` says. The result goes into `evidence` and `record`, and a difference is saved for
/// later commands.
pub async fn compare_members(
    evidence: &mut Evidence,
    record: &mut Option<LastKnown>,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    timeout: Span,
    hashing: HashPolicy,
) {
    // In a split brain, the sides are already known to differ, and a majority vote is meaningless.
    if evidence.observed.is_forked() {
        return;
    }
    if let Some(record) = record {
        evidence.apply_record(record, cluster, transport.now());
    }

    let doubt = &evidence.observed.doubt;
    let is_wanted = hashing == HashPolicy::Always || doubt.loss.is_some() || doubt.open_difference().is_some();
    evidence.comparison = compare_hashes_if_needed(evidence, cluster, transport, timeout, is_wanted).await;
    if evidence.comparison.is_none()
        && hashing == HashPolicy::Routine
        && routine_comparison::suggests_difference(
            evidence,
            record.as_mut(),
            transport,
            timeout,
            LargeDatabasePolicy::AfterRestart,
        )
        .await
    {
        evidence.comparison = compare_hashes_if_needed(evidence, cluster, transport, timeout, true).await;
    }

    if let Some(comparison) = &evidence.comparison {
        record_comparison(comparison, evidence, record, cluster, transport);
        if let Some(record) = record {
            if matches_stored_hash(record, evidence, transport, timeout).await {
                record.findings.retain(|finding| !finding.is_revision_drop());
            }
            evidence.apply_record(record, cluster, transport.now());
        }
    }
}

/// Makes the routine comparison before a plan. Returns whether it has found and recorded a new difference.
pub async fn finds_new_difference(
    evidence: &mut Evidence,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    timeout: Span,
    large: LargeDatabasePolicy,
) -> bool {
    let observed = &evidence.observed;
    // A plan compares the members by itself while their data is in doubt.
    let is_needless = observed.doubt.exists() || observed.is_forked();
    if is_needless || !routine_comparison::suggests_difference(evidence, None, transport, timeout, large).await {
        return false;
    }

    let comparison = Box::pin(compare_voters(cluster, transport, timeout)).await;
    // A member that reports no hash the second time does not disprove the difference.
    if !comparison.differs() && (comparison.groups.is_empty() || !comparison.unknown.is_empty()) {
        evidence.routine_comparison = Some(Err(routine_comparison::MISSING_HASH_REASON));
    }
    comparison.differs()
}

/// Stores the result of a comparison in `record` and on disk.
fn record_comparison(
    comparison: &Comparison,
    evidence: &Evidence,
    record: &mut Option<LastKnown>,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
) {
    let observed = &evidence.observed;
    let now = transport.now();
    if record.is_none() && comparison.differs() {
        *record = Some(LastKnown::from_current(&evidence.current_state(cluster, now)));
    }
    let Some(record) = record else { return };

    let agreed = record.hashes.update(comparison, observed, now);
    record.keep_agreed_hash(agreed, observed);

    let Some(dir) = transport.records_dir() else { return };
    let stored = LastKnown::read(dir, &cluster.name);
    if stored.as_ref().is_none_or(|stored| stored.hashes != record.hashes) {
        // The comparison is valid even if this machine cannot save it.
        let _ = LastKnown { hashes: record.hashes.clone(), ..stored.unwrap_or_else(|| record.clone()) }.write(dir);
    }
}

/// Whether lost data is back: all voters agree, and have the hash that was stored for the last revision before the loss.
async fn matches_stored_hash(
    record: &LastKnown,
    evidence: &Evidence,
    transport: &dyn Transport,
    timeout: Span,
) -> bool {
    let observed = &evidence.observed;
    let Some(stored) = record.hashes.agreed.filter(|stored| Some(stored.revision) >= record.revision) else {
        return false;
    };
    let may_be_back = observed.doubt.loss.is_some()
        && record.hashes.difference.is_none()
        && observed.cluster_id == record.cluster_id
        && observed.read_revision >= Some(stored.revision);
    if !may_be_back {
        return false;
    }
    let then = Comparison::from_stores(
        stored.revision,
        stores::hash_members(observed, stored.revision, transport, timeout).await,
    );
    AgreedHash::from_comparison(&then, observed) == Some(stored)
}

async fn compare_hashes_if_needed(
    evidence: &Evidence,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    timeout: Span,
    is_wanted: bool,
) -> Option<Comparison> {
    let alarmed = evidence.alarms.iter().any(|alarm| alarm.kind == CORRUPT);
    let observed = &evidence.observed;
    // During a write, a member may report the new revision with the old index. Query again to rule that out.
    let has_revision_mismatch =
        revisions_differ(observed) && revisions_differ(&observe(cluster, transport, timeout, Depth::Brief).await);
    if !is_wanted && !alarmed && !has_revision_mismatch && !counts_differ(evidence) {
        return None;
    }
    let revision = reachable_members(observed).filter_map(|state| state.revision).min()?;
    let comparison =
        Comparison::from_stores(revision, stores::hash_members(observed, revision, transport, timeout).await);
    Some(if has_revision_mismatch && !comparison.differs() {
        group_by_revision(comparison, evidence)
    } else {
        comparison
    })
}

/// Compares the voters, for a run that relies on the result. Learners report no hash.
pub async fn compare_voters(cluster: &ClusterConfig, transport: &dyn Transport, timeout: Span) -> Comparison {
    let mut evidence = observe_with_evidence(cluster, transport, timeout, Depth::Brief).await;
    evidence.observed.members.retain(is_started_voter);
    let comparison = compare_hashes_if_needed(&evidence, cluster, transport, timeout, true).await.unwrap_or_default();
    let comparison = recompare_majority(comparison, &evidence.observed, transport, timeout).await;
    record_comparison(&comparison, &evidence, &mut LastKnown::load(cluster, transport), cluster, transport);
    comparison
}

/// Compares the healthy voters without recording the result. `None`: there are fewer than two.
pub async fn compare_healthy(
    evidence: &Evidence,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    timeout: Span,
) -> Option<Comparison> {
    let mut observed = evidence.observed.clone();
    observed.members.retain(|state| is_started_voter(state) && state.standing == MemberHealth::Healthy);
    if observed.members.len() < 2 {
        return None;
    }
    compare_hashes_if_needed(&Evidence { observed, ..Evidence::default() }, cluster, transport, timeout, true).await
}

/// Compares the majority again at its latest revision.
async fn recompare_majority(
    comparison: Comparison,
    observed: &Observed,
    transport: &dyn Transport,
    timeout: Span,
) -> Comparison {
    let Some((majority, others)) = comparison.majority() else {
        return comparison;
    };
    // A lagging member lowers the revision of the comparison, which then says nothing about later writes.
    let mut agreeing = observed.clone();
    agreeing.members.retain(|state| majority.names.contains(&host_or_endpoint(state)));
    let Some(latest) = agreeing.highest_revision().filter(|latest| *latest > comparison.revision) else {
        return comparison;
    };
    let mut later = Comparison::from_stores(latest, stores::hash_members(&agreeing, latest, transport, timeout).await);
    later.groups.extend_from_slice(others);
    later.groups.stable_sort_by_key(|group| std::cmp::Reverse(group.names.len()));
    later.unknown.extend_from_slice(&comparison.unknown);
    later
}

/// Groups the members by their current revision.
///
/// Members that were restored from backups of different ages have equal hashes at the lowest revision, but different
/// revisions at the same applied index.
fn group_by_revision(mut comparison: Comparison, evidence: &Evidence) -> Comparison {
    let Some(same) = comparison.groups.pop() else { return comparison };
    let mut groups: BTreeMap<u64, EqualMembers> = BTreeMap::new();
    for state in reachable_members(&evidence.observed) {
        let place = host_or_endpoint(state);
        let Some(revision) = state.revision.filter(|_| same.names.contains(&place)) else {
            continue;
        };
        let keys = evidence.key_counts.get(&state.endpoint).map(|counted| counted.keys);
        let group = groups.entry(revision).or_insert_with(|| EqualMembers {
            names: Vec::new(),
            store: StoreState { revision, keys: keys.unwrap_or(same.store.keys), ..same.store },
        });
        group.names.push(place);
    }
    comparison.grouped_by_revision = true;
    comparison.groups = groups.into_values().collect();
    comparison.groups.stable_sort_by_key(|group| std::cmp::Reverse(group.names.len()));
    comparison
}

fn reachable_members(observed: &Observed) -> impl Iterator<Item = &MemberState> {
    let members = observed.members.iter();
    members.filter(|state| state.member.is_some() && state.standing != MemberHealth::Unreachable)
}

/// Whether two members have the same applied index but different revisions.
fn revisions_differ(observed: &Observed) -> bool {
    let members = || reachable_members(observed).filter_map(|state| Some((state.raft_applied_index?, state.revision?)));
    members().any(|(index, revision)| members().any(|(other, at)| other == index && at != revision))
}

/// Whether two members have the same revision but different key counts.
fn counts_differ(evidence: &Evidence) -> bool {
    let members = || reachable_members(&evidence.observed).filter_map(|state| evidence.key_counts.get(&state.endpoint));
    members().any(|one| members().any(|other| other.revision == one.revision && other.keys != one.keys))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::responses::KeyCount;
    use crate::observe::sample;

    fn store(hash: u32, keys: u64, compacted: u64) -> StoreState {
        StoreState { hash, keys, revision: 10, compacted }
    }

    fn row(number: u64, index: u64, revision: u64) -> MemberState {
        MemberState {
            member: Some(sample::member(number)),
            standing: MemberHealth::Healthy,
            raft_applied_index: Some(index),
            revision: Some(revision),
            ..MemberState::unreachable(&format!("http://e{number}"))
        }
    }

    fn compared(stores: &[StoreState]) -> Comparison {
        let named = stores.iter().enumerate();
        let named = named.map(|(place, store)| (format!("etcd-{}", place + 1), Ok(*store)));
        Comparison::from_stores(10, named.collect())
    }

    #[test]
    fn majority_identifies_the_diverged_member() {
        let (good, bad) = (store(1, 5, 0), store(2, 5, 0));
        let comparison = compared(&[bad, good, good]);
        let (majority, others) = comparison.majority().unwrap();
        assert_eq!(majority.names, ["etcd-2", "etcd-3"]);
        assert_eq!(others[0].names, ["etcd-1"]);
        assert_eq!(comparison.members_with_extra_keys(), Vec::<&String>::new());
        assert!(compared(&[bad, good]).majority().is_none());
        assert!(!compared(&[good, good, good]).differs());
        assert_eq!(compared(&[store(2, 9, 0), good, good]).members_with_extra_keys(), ["etcd-1"]);
    }

    #[test]
    fn hashes_are_ignored_if_compact_revisions_differ() {
        assert!(!compared(&[store(1, 5, 3), store(2, 5, 7)]).differs());
        assert!(compared(&[store(1, 5, 3), store(2, 6, 7)]).differs());
    }

    #[test]
    fn different_compaction_does_not_hide_divergence() {
        let comparison = compared(&[store(1, 5, 3), store(2, 5, 7), store(3, 5, 7)]);
        assert!(comparison.differs());
        let all = ["etcd-1", "etcd-2", "etcd-3"].map(str::to_owned);
        assert!(comparison.verified_among(&all).majority().is_none(), "the same number of keys is not a vote");
    }

    #[test]
    fn revision_and_key_count_mismatches_are_detected() {
        let seen = |rows| Observed { members: rows, ..Observed::default() };
        assert!(revisions_differ(&seen(vec![row(1, 9, 5), row(2, 9, 4)])));
        assert!(!revisions_differ(&seen(vec![row(1, 9, 5), row(2, 8, 4)])));
        let counted = |keys| {
            let one = |(number, keys)| (format!("http://e{number}"), KeyCount { keys, revision: 5 });
            Evidence {
                observed: seen(vec![row(1, 9, 5), row(2, 9, 5)]),
                key_counts: [(1, 7), (2, keys)].map(one).into(),
                ..Evidence::default()
            }
        };
        assert!(counts_differ(&counted(8)));
        assert!(!counts_differ(&counted(7)));
    }

    /// The hosts were restored from different backups, so their data is equal up to the oldest backup.
    #[test]
    fn equal_hashes_with_different_revisions_differ() {
        let evidence = Evidence {
            observed: Observed { members: vec![row(1, 8, 101), row(2, 8, 201), row(3, 8, 201)], ..Observed::default() },
            ..Evidence::default()
        };
        let stores = (1..=3).map(|number| (format!("http://e{number}"), Ok(store(7, 100, 0))));
        let comparison = group_by_revision(Comparison::from_stores(101, stores.collect()), &evidence);
        let (majority, others) = comparison.majority().unwrap();
        assert_eq!((majority.store.revision, majority.names.len()), (201, 2));
        assert_eq!((others[0].store.revision, others[0].names.as_slice()), (101, &["http://e1".to_owned()][..]));
    }
}
