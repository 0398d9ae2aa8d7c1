//! Keeps the checks of a transaction's reads in a replay.
//!
//! Older versions of etcd drop the reads of a transaction unless a client is waiting for them. A transaction that a member
//! has refused for a forbidden or compacted read would then succeed in its replay. etcd never drops comparisons and
//! nested transactions, so these repeat the checks.

use std::borrow::Cow;

use prost::Message;

use super::request::{Compare, RaftRequest, Range, Txn, TxnStep};

const GREATER: i32 = 1;

/// Returns a request that has the same result in a replay as `request` had on `member`.
pub(crate) fn keep_read_checks(request: &[u8], member: u64) -> Cow<'_, [u8]> {
    let Ok(RaftRequest { txn: Some(txn), header: Some(header), .. }) = RaftRequest::decode(request) else {
        return Cow::Borrowed(request);
    };
    if header.id >> 48 != member & 0xffff {
        return Cow::Borrowed(request);
    }

    let reads = txn.all_steps().filter_map(|step| step.range.as_ref());
    let checks = Txn {
        compare: if header.user.is_empty() { Vec::new() } else { reads.map(require_permission).collect() },
        success: require_revisions(&txn.success),
        failure: require_revisions(&txn.failure),
    };
    if checks == Txn::default() {
        return Cow::Borrowed(request);
    }

    // Protobuf merges concatenated messages, so the original bytes stay as they are.
    let addition = RaftRequest { txn: Some(checks), ..RaftRequest::default() };
    Cow::Owned([request, &addition.encode_to_vec()].concat())
}

/// A comparison that always holds, but needs the same permission as the read.
fn require_permission(read: &Range) -> Compare {
    Compare { key: read.key.clone(), end: read.end.clone(), result: GREATER, version: -1, ..Compare::default() }
}

fn require_revisions(branch: &[TxnStep]) -> Vec<TxnStep> {
    let past_reads = branch.iter().filter(|step| step.range.as_ref().is_some_and(|read| read.revision != 0));
    past_reads
        .map(|step| TxnStep { txn: Some(Txn { success: vec![step.clone()], ..Txn::default() }), ..TxnStep::default() })
        .collect()
}
