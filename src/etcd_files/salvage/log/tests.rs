//! Logs of members with different histories, next to intact, damaged and lost databases.

use prost::Message;

use super::super::DamagedReplica;
use super::super::request::{Compare, Delete, Put, RaftRequest, Txn, TxnStep};
use super::super::tests::{assert_losses_are_reported, database, salvage_and_read, source, values};
use crate::etcd_files::wal::tests::written::Writer;

const PAGE: usize = 4096;

/// How the member began.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Began {
    Empty,
    Restored,
    /// The segments with the entries before this one were removed.
    Before(u64),
}

/// Entry 1 is the member and entry 2 the first leader's.
fn log(began: Began, requests: &[RaftRequest]) -> Vec<u8> {
    let mut writer = Writer::begin(0);
    let first = if let Began::Before(first) = began {
        first
    } else {
        writer.snapshot(0, 0);
        writer.conf(1, 1, 0, 0xa1);
        writer.state(1, 1);
        if began == Began::Restored {
            writer.snapshot(1, 1);
        }
        writer.entry(2, 2, b"");
        3
    };
    for (index, request) in (first..).zip(requests) {
        writer.entry(2, index, &request.encode_to_vec());
        writer.state(2, index);
    }
    writer.with_tail(2 * PAGE)
}

fn make_replica(database: Option<&[u8]>, log: &[u8]) -> [DamagedReplica; 1] {
    [DamagedReplica { name: "here".to_owned(), database: database.map(source), log: vec![source(log)] }]
}

fn put(key: &str, value: &str) -> Put {
    Put { key: key.into(), value: value.into(), ..Put::default() }
}

fn written(key: &str, value: &str) -> RaftRequest {
    RaftRequest { put: Some(put(key, value)), ..RaftRequest::default() }
}

/// Only if the last change of the key came at this revision.
fn updated(key: &str, read: i64, value: &str) -> RaftRequest {
    let compare = Compare { target: 2, key: key.into(), modified: read, ..Compare::default() };
    let step = TxnStep { put: Some(put(key, value)), ..TxnStep::default() };
    let txn = Txn { compare: vec![compare], success: vec![step], failure: Vec::new() };
    RaftRequest { txn: Some(txn), ..RaftRequest::default() }
}

#[test]
fn writes_that_only_the_wal_of_a_restored_member_has_keep_their_revisions() {
    // Revisions 2 to 4.
    let intact = database(&values(3), 2);
    let requests = [written("pod", "1"), updated("pod", 5, "2"), updated("pod", 5, "refused")];
    let (found, revision, salvaged) = salvage_and_read(&make_replica(Some(&intact), &log(Began::Restored, &requests)));
    assert_eq!((&found["pod"], revision), (&("2".to_owned(), 6), 6));
    assert_eq!(found.len(), 4);
    assert!(salvaged.is_complete(), "{salvaged:?}");
}

#[test]
fn a_deletion_at_the_end_of_the_log_keeps_the_revision() {
    let intact = database(&values(3), 2);
    let delete = Delete { key: "key-00002".into(), end: Vec::new() };
    let requests = [RaftRequest { delete: Some(delete), ..RaftRequest::default() }];
    let (found, revision, salvaged) = salvage_and_read(&make_replica(Some(&intact), &log(Began::Restored, &requests)));
    assert_eq!((found.len(), revision), (2, 5));
    assert!(salvaged.is_complete(), "{salvaged:?}");
}

/// The log has only the last two keys.
#[test]
fn lost_keys_from_before_the_wal_of_a_restored_member_are_reported() {
    let known = values(700);
    let intact = database(&known, 4);
    let requests: Vec<RaftRequest> = known.iter().skip(698).map(|(key, value)| written(key, value)).collect();
    let log = log(Began::Restored, &requests);
    for page in [20, intact.len() / PAGE / 2] {
        let mut broken = intact.clone();
        broken[page * PAGE..(page + 2) * PAGE].fill(0);
        let (found, _, salvaged) = salvage_and_read(&make_replica(Some(&broken), &log));
        assert!(found.len() < known.len() && salvaged.missing > 0, "{salvaged:?}");
        let found = found.into_iter().map(|(key, (value, _))| (key, value)).collect();
        assert_losses_are_reported(&known, &found, &salvaged, &format!("page {page}"));
    }
    let (found, _, salvaged) = salvage_and_read(&make_replica(None, &log));
    // An entry without a key raises the revision.
    let named = found.keys().filter(|key| !key.is_empty());
    assert_eq!((named.count(), salvaged.revisions.as_slice()), (2, &[(2, None)][..]));
    assert!(salvaged.summarize_loss().starts_with("an unknown number of keys may be missing"), "{salvaged:?}");
}

#[test]
fn the_log_of_a_member_that_began_empty_replaces_a_lost_database() {
    let known = values(30);
    let requests: Vec<RaftRequest> = known.iter().map(|(key, value)| written(key, value)).collect();
    let (found, revision, salvaged) = salvage_and_read(&make_replica(None, &log(Began::Empty, &requests)));
    assert_eq!((found.len(), revision, salvaged.summarize_loss().as_str()), (30, 31, "no key missing"));
    assert_eq!(found["key-00031"].1, 31);
}

/// A tool wrote keys into the database of a stopped member.
#[test]
fn a_log_that_does_not_lead_to_the_database_is_not_complete() {
    let intact = database(&values(3), 3);
    let requests = [written("key-00004", "value 4 "), updated("key-00004", 4, "2")];
    let (found, ..) = salvage_and_read(&make_replica(Some(&intact), &log(Began::Empty, &requests)));
    assert_eq!(found["key-00004"], ("2".to_owned(), 5));
}

#[test]
fn partial_wal_extends_an_intact_database() {
    let intact = database(&values(3), 90);
    let requests = [written("pod", "1"), updated("pod", 5, "2")];
    let salvaged = |first| salvage_and_read(&make_replica(Some(&intact), &log(Began::Before(first), &requests)));
    let (found, revision, complete) = salvaged(91);
    assert_eq!((&found["pod"], revision), (&("2".to_owned(), 6), 6));
    assert!(complete.is_complete(), "{complete:?}");
    // Entry 91 is lost.
    let (found, _, gap) = salvaged(92);
    assert_eq!(found["pod"].0, "2");
    assert!(gap.has_open_end() && gap.uncertain == 1, "{gap:?}");
}

#[test]
fn a_damaged_end_of_the_log_is_reported() {
    let intact = database(&values(3), 2);
    let mut log = log(Began::Restored, &[written("a", "1"), written("b", "1")]);
    let at = log.windows(3).rposition(|part| part == b"b\x12\x01").unwrap();
    log[at] = b'c';
    let (found, _, salvaged) = salvage_and_read(&make_replica(Some(&intact), &log));
    assert!(found.contains_key("a") && !found.contains_key("b") && !found.contains_key("c"));
    assert!(salvaged.has_open_end(), "{salvaged:?}");
}
