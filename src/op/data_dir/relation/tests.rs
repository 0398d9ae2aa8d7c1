use std::collections::BTreeMap;

use super::Basis::{NoWrites, Overwritten, SameLastRequest, SameLastWrite, SameRaftEntry};
use super::Relation::{Ahead, Diverged, Unknown};
use super::*;
use crate::cluster::member::Id;
use crate::etcd_files::key_sample::{KeySample, WriteDigest};
use crate::etcd_files::wal::{EntryId, Position, WalSample, WalSpan};

fn contained(basis: Basis) -> Relation {
    Relation::Contained(Proof(basis))
}

/// From revision 2 on, a small letter writes that key and a capital deletes it. `|` compacts the history.
fn data(member: u64, history: &str) -> DataDirState {
    let mut writes: Vec<WriteDigest> = Vec::new();
    let mut current: BTreeMap<u32, WriteDigest> = BTreeMap::new();
    let mut revision = 1;
    let mut compacted = 0;
    for letter in history.chars() {
        if letter == '|' {
            writes.retain(|write| current.get(&write.key) == Some(write));
            compacted = revision;
            continue;
        }
        revision += 1;
        let mut write = WriteDigest { revision, key: letter.to_ascii_lowercase().into(), ..WriteDigest::default() };
        let before = current.remove(&write.key);
        if letter.is_lowercase() {
            (write.created, write.version) = before.map_or((revision, 1), |old| (old.created, old.version + 1));
            current.insert(write.key, write);
        }
        writes.push(write);
    }

    let sample_at = |revision| {
        let mut sample = KeySample { revision, compacted, ..KeySample::default() };
        for write in writes.iter().rev().filter(|write| write.revision <= revision) {
            if sample.find_key(write.key).is_none() {
                sample.writes.push(*write);
            }
        }
        sample
    };
    DataDirState {
        data_dir: Some("/data".to_owned()),
        member: Some(Id(member)),
        voters: vec![Id(1), Id(2), Id(3)],
        consistent_index: revision,
        last_index: revision,
        last_term: 2,
        term_starts: vec![Position { term: 2, index: 1 }],
        ..DataDirState::from_database(Some(Id(7)), revision, (1..=revision).rev().map(sample_at).collect())
    }
}

#[test]
fn keys_decide_before_revisions() {
    for (own, kept, expected) in [
        ("", "abc", contained(NoWrites)),
        ("ab", "abbb", contained(SameLastWrite)),
        ("ab", "abaa|", contained(SameLastWrite)),
        ("abB|", "abB|", contained(SameLastWrite)),
        ("abb", "abbbb|", contained(Overwritten)),
        ("abB", "abBc|", contained(Overwritten)),
        ("abc", "ab", Ahead),
        ("ax", "abc", Diverged),
        ("axyz", "ab", Diverged),
        ("xbc", "abc", Diverged),
        // The kept data had created `b` by revision 3.
        ("ax", "abbb|", Diverged),
        // These two cannot be told apart.
        ("ax", "axXa|", Unknown),
        ("ax", "aaaa|", Unknown),
    ] {
        assert_eq!(data(1, own).relation_to(&data(2, kept)), expected, "{own} and {kept}");
    }
}

#[test]
fn a_missing_lookup_or_a_short_sample_gives_no_proof() {
    let mut own = data(1, "aa");
    let mut kept = data(2, "aaaa|");
    assert_eq!((own.relation_to(&kept), kept.plan_lookup([&own])), (contained(Overwritten), None));
    own.samples[0].complete_after = 2;
    assert_eq!(own.relation_to(&kept), Unknown);

    kept.samples.truncate(1);
    assert_eq!(data(1, "aa").relation_to(&kept), Unknown);
    assert_eq!(kept.plan_lookup([&own]).unwrap().revisions, [3]);
}

#[test]
fn overwritten_keys_count_only_within_one_raft_log() {
    let kept = || data(2, "aaaaaa|");
    let elected_earlier = vec![Position { term: 2, index: 1 }, Position { term: 3, index: 3 }];
    for (case, kept) in [
        ("a backup", DataDirState::from_database(Some(Id(7)), 7, kept().samples)),
        ("forced", DataDirState { voters: vec![Id(2)], removed: vec![Id(1), Id(3)], ..kept() }),
        ("rolled back", DataDirState { term_starts: elected_earlier, last_term: 3, ..kept() }),
        ("restored", DataDirState { consistent_index: 6, ..kept() }),
    ] {
        assert_eq!(data(1, "aaa").relation_to(&kept), Unknown, "{case}");
    }

    let shrunk = DataDirState { voters: vec![Id(2), Id(3)], removed: vec![Id(1)], ..kept() };
    assert_eq!(data(1, "aaa").relation_to(&shrunk), contained(Overwritten));
}

#[test]
fn one_different_value_is_no_proof_and_two_are_a_fork() {
    let mut own = data(1, "abc");
    own.samples[0].writes[2].checksum = 1;
    assert_eq!(own.relation_to(&data(2, "abcd")), Unknown);
    own.samples[0].writes[1].checksum = 1;
    assert_eq!(own.relation_to(&data(2, "abcd")), Diverged);
}

#[test]
fn writes_that_are_only_in_a_wal_count() {
    let crashed = DataDirState { unapplied: 1, last_index: 4, commit: 4, ..data(1, "ab") };
    assert_eq!(crashed.relation_to(&data(2, "ab")), Unknown);
    assert_eq!(crashed.relation_to(&data(2, "abc")), contained(SameLastWrite));
    assert_eq!(data(2, "abc").relation_to(&crashed), contained(SameRaftEntry));
}

#[test]
fn unreadable_data_is_not_empty() {
    let damage = vec!["the database is missing".to_owned()];
    let mut own = DataDirState { damage, database_intact: false, revision: 0, consistent_index: 0, ..data(1, "ab") };
    assert_eq!(own.relation_to(&data(2, "abc")), Unknown);
    own.wal_span = Some(WalSpan::default());
    assert_eq!(own.relation_to(&data(2, "abc")), contained(SameRaftEntry));
}

#[test]
fn only_a_full_bump_counts_as_revisions_without_writes() {
    for (bump, expected) in [(super::super::MIN_BUMP, contained(SameLastWrite)), (super::super::MIN_BUMP - 1, Ahead)] {
        let mut raised = data(1, "ab");
        raised.revision += bump;
        raised.samples[0].revision += bump;
        assert_eq!(raised.relation_to(&data(2, "ab")), expected);
    }
}

/// Both WALs have one term, and the request of each entry has the ID `first_request + index`.
fn with_requests(data: DataDirState, first_request: u64) -> DataDirState {
    let entry = |index| EntryId { term: 2, index, request: first_request + index };
    DataDirState {
        wal_sample: WalSample { entries: vec![entry(2)], last_request: Some(entry(data.last_index)) },
        looked_up_entries: (2..=data.last_index).map(entry).collect(),
        ..data
    }
}

#[test]
fn requests_decide_what_a_compaction_has_erased() {
    let own = with_requests(data(1, "ax"), 100);
    let same_history = with_requests(data(2, "axXa|"), 100);
    assert_eq!(own.relation_to(&same_history), contained(SameLastRequest));
    assert_eq!(own.relation_to(&with_requests(data(2, "aaaa|"), 900)), Unknown);

    let not_looked_up = DataDirState { looked_up_entries: Vec::new(), ..same_history };
    assert_eq!(own.relation_to(&not_looked_up), Unknown);
    assert_eq!(not_looked_up.plan_entry_lookup([&own]).unwrap().indexes, [3]);
}

#[test]
fn other_requests_overrule_overwritten_keys() {
    let own = with_requests(data(1, "aaa"), 100);
    let kept = with_requests(data(2, "aaaaaa|"), 900);
    assert_eq!(own.relation_to(&kept), Unknown);
    assert!(!own.may_be_peer_of(&kept));
}

#[test]
fn the_same_last_request_is_not_always_a_proof() {
    let own = || with_requests(data(1, "ax"), 100);
    let kept = || with_requests(data(2, "axXa|"), 100);
    let damage = || vec!["log: crc mismatch".to_owned()];
    let mut mixed = own();
    mixed.wal_sample.entries[0].request = 902;

    for (case, own, kept) in [
        ("its earlier entries are of another history", mixed, kept()),
        ("its WAL is corrupt", DataDirState { damage: damage(), ..own() }, kept()),
        ("its database is ahead of its WAL", DataDirState { consistent_index: 4, ..own() }, kept()),
        ("it has v2 data", DataDirState { v2_data: true, ..own() }, kept()),
        ("it was restored", DataDirState { restored: true, ..own() }, kept()),
        ("the other WAL is corrupt", own(), DataDirState { damage: damage(), ..kept() }),
        ("the other cluster has another ID", own(), DataDirState { cluster: Some(Id(8)), ..kept() }),
    ] {
        assert_eq!(own.relation_to(&kept), Unknown, "{case}");
    }

    assert_eq!(own().relation_to(&with_requests(data(2, "ayz"), 100)), Diverged);
}
