//! Logs as etcd writes them, and damaged ones.

pub(in crate::etcd_files) mod written;

use proptest::prelude::*;
use prost::Message;

use self::written::{NewRequest, OldRequest, Writer};
use super::snap::{ConfState, RaftSnapshotMetadata};
use super::*;
use crate::etcd_files::voters::{AppliedMembers, Voters};

/// The voters, from the log alone.
fn voters(log: &ReplayedLog, from: u64, commit: u64) -> Option<Voters> {
    Voters::replay_changes(log, &Voters::default(), from, commit, AppliedMembers::default())
}

fn read(segments: &[Vec<u8>], piece: usize) -> Result<ReplayedLog, CorruptWal> {
    read_from(0, segments, piece)
}

/// The first segment's name contains the number of its first entry.
fn read_from(index: u64, segments: &[Vec<u8>], piece: usize) -> Result<ReplayedLog, CorruptWal> {
    let mut reader = SegmentReader::default();
    for (seq, bytes) in segments.iter().enumerate() {
        let name = SegmentName { seq: seq as u64, index };
        reader.open(name, bytes.len() as u64, seq + 1 == segments.len());
        let mut ended = false;
        for part in bytes.chunks(piece) {
            if reader.feed(part)? == Demand::Ended {
                ended = true;
                break;
            }
        }
        if !ended {
            reader.close()?;
        }
    }
    Ok(reader.finish())
}

fn write_ordinary_wal() -> Writer {
    let mut writer = Writer::begin(0);
    writer.conf(1, 1, 0, 0xa1);
    writer.conf(1, 2, 0, 0xb1);
    writer.conf(1, 3, 3, 0xd1);
    writer.state(2, 3);
    writer.entry(2, 4, b"");
    writer.entry(2, 5, &[0xff; 1500]);
    writer.state(2, 4);
    writer
}

#[test]
fn a_log_has_identity_state_and_last_entry() {
    for piece in [1, 7, 512, 1 << 20] {
        let log = read(&[write_ordinary_wal().with_tail(4096)], piece).unwrap();
        assert_eq!(log.identity, Some((0xa1, 0xc1)));
        assert_eq!((log.state.term, log.state.commit), (2, 4));
        assert_eq!(log.last, Some(Position { term: 2, index: 5 }));
        assert_eq!(log.torn, None);
        let known = voters(&log, 0, 4).unwrap();
        assert!(known.voters.contains(&0xa1) && known.voters.contains(&0xb1) && known.learners.contains(&0xd1));
        assert!(!voters(&log, 0, 1).unwrap().voters.contains(&0xb1), "not yet committed then");
    }
}

#[test]
fn a_higher_term_without_an_entry_does_not_change_the_last_entry() {
    let mut writer = write_ordinary_wal();
    for term in 3..22 {
        writer.state(term, 4);
    }
    let log = read(&[writer.with_tail(64)], 100).unwrap();
    assert_eq!((log.state.term, log.last.unwrap().term), (21, 2));
}

#[test]
fn a_rewritten_entry_replaces_the_earlier_one() {
    let mut writer = write_ordinary_wal();
    writer.conf(2, 6, 1, 0xb1);
    writer.entry(2, 7, b"x");
    writer.entry(3, 6, b"y");
    let log = read(&[writer.with_tail(64)], 100).unwrap();
    assert_eq!(log.last, Some(Position { term: 3, index: 6 }));
    assert!(voters(&log, 0, 9).unwrap().voters.contains(&0xb1));
}

#[test]
fn requests_that_the_database_lacks_are_counted() {
    // An ID, and a put.
    let request = [8, 7, 0x22, 2, 0x0a, 0];
    let old = NewRequest { old: Some(OldRequest { method: "PUT".to_owned(), path: "/1/a".to_owned() }) };
    let mut writer = Writer::begin(0);
    writer.conf(1, 1, 0, 0xa1);
    writer.entry(2, 2, b"");
    for index in 3..=7 {
        writer.entry(2, index, &request);
    }
    writer.entry(2, 8, &old.encode_to_vec());
    writer.state(2, 5);
    // Written again by the next leader, and one of them is only its empty entry.
    writer.entry(3, 6, b"");
    writer.entry(3, 7, &request);
    writer.entry(3, 8, &request);
    writer.state(3, 7);
    let segment = writer.with_tail(64);
    let counted = |applied| {
        let mut reader = SegmentReader::new(0, applied);
        reader.open(SegmentName { seq: 0, index: 0 }, segment.len() as u64, true);
        reader.feed(&segment).unwrap();
        let Unapplied { committed, uncertain } = reader.finish().unapplied;
        (committed, uncertain)
    };
    assert_eq!([0, 2, 3, 6, 7, 8].map(counted), [(4, 1), (4, 1), (3, 1), (1, 1), (0, 1), (0, 0)]);
}

#[test]
fn a_lock_is_found_after_any_number_of_leased_keys() {
    let mut writer = Writer::begin(0);
    for index in 1..=5000 {
        let put = format!("\x22\x0c\x0a\x08key{index:05}\x18\x07");
        writer.entry(1, index, put.as_bytes());
    }
    writer.entry(1, 5001, b"\x22\x0c\x0a\x08a/leader\x18\x08");

    let log = read(&[writer.with_tail(64)], 1 << 20).unwrap();

    assert_eq!(log.leased, [(String::new(), 7), ("a/leader".to_owned(), 8)].into());
}

#[test]
fn an_alarm_counts_unless_it_is_overwritten_or_certainly_disarmed() {
    const RAISE: &[u8] = b"\x52\x06\x08\x01\x10\x07\x18\x01";
    const DISARM: &[u8] = b"\x52\x06\x08\x02\x10\x07\x18\x01";
    const PUT: &[u8] = b"\x22\x03\x0a\x01k";

    for (entries, commit, is_raised) in [
        (&[(1, RAISE)][..], 0, true),
        (&[(1, RAISE), (2, DISARM)], 2, false),
        (&[(1, RAISE), (2, DISARM)], 1, true),
        (&[(1, RAISE), (2, DISARM), (2, PUT)], 2, true),
        (&[(1, PUT), (2, RAISE), (2, PUT)], 2, false),
    ] {
        let mut writer = Writer::begin(0);
        for (term, (index, request)) in (1..).zip(entries) {
            writer.entry(term, *index, request);
        }
        writer.state(3, commit);

        let log = read(&[writer.with_tail(64)], 1 << 20).unwrap();

        assert_eq!(log.alarms.contains(&(7, 1)), is_raised, "{entries:x?} with the commit index {commit}");
    }
}

#[test]
fn a_request_is_unapplied_only_if_it_can_write() {
    for (request, expected) in [
        // The nested transaction compares a key, puts it, or deletes it.
        (&b"\x32\x09\x1a\x07\x22\x05\x0a\x03\x1a\x01k"[..], 0),
        (b"\x32\x0b\x1a\x09\x22\x07\x12\x05\x12\x03\x0a\x01k", 1),
        (b"\x32\x0b\x1a\x09\x22\x07\x1a\x05\x1a\x03\x0a\x01k", 1),
        // A login, a list of users, and a new user.
        (b"\xa2\x3f\x03\x0a\x01u", 0),
        (b"\x92\x45\x00", 0),
        (b"\xe2\x44\x03\x0a\x01u", 1),
        // A list of alarms, and a new alarm.
        (b"\x52\x00", 0),
        (b"\x52\x04\x08\x01\x18\x01", 1),
    ] {
        let mut writer = Writer::begin(0);
        writer.entry(1, 1, request);
        writer.state(1, 1);
        let segment = writer.with_tail(64);
        let mut reader = SegmentReader::new(0, 0);
        reader.open(SegmentName { seq: 0, index: 0 }, segment.len() as u64, true);
        reader.feed(&segment).unwrap();
        assert_eq!(reader.finish().unapplied.committed, expected, "{request:x?}");
    }
}

/// A restore writes the members, and then a snapshot of the full database.
#[test]
fn only_a_log_that_began_without_a_database_has_the_whole_history() {
    let has_full_history = |writer: Writer| {
        let segment = writer.with_tail(4096);
        Entries::read(vec![&segment.as_slice()]).has_full_history()
    };
    let members = || {
        let mut writer = Writer::begin(0);
        writer.snapshot(0, 0);
        writer.conf(1, 1, 0, 0xa1);
        writer.conf(1, 2, 0, 0xb1);
        writer.state(1, 2);
        writer
    };
    assert!(!has_full_history(members()), "the first request is not known");
    let mut created = members();
    created.entry(2, 3, b"");
    created.snapshot(2, 3);
    assert!(has_full_history(created));
    let mut restored = members();
    restored.snapshot(1, 2);
    restored.entry(2, 3, b"");
    assert!(!has_full_history(restored));
    // The leader had other entries, and no longer the first ones.
    let mut overtaken = members();
    overtaken.entry(2, 3, b"");
    overtaken.entry(2, 4, b"never committed");
    overtaken.snapshot(5, 4);
    overtaken.entry(5, 5, b"");
    assert!(!has_full_history(overtaken));
}

#[test]
fn a_crash_may_tear_the_last_entry_but_not_an_earlier_one() {
    let mut writer = write_ordinary_wal();
    let before = writer.bytes.len();
    writer.entry(2, 6, &[7; 4000]);
    let after = writer.bytes.len();
    let read = |segment: &[u8]| {
        let entries = Entries::read(vec![&segment]);
        (entries.last.1, entries.complete)
    };
    assert_eq!(read(&writer.bytes), (6, true));
    let mut torn = writer.bytes.clone();
    torn[before + 1500..].fill(0);
    assert_eq!(read(&torn), (5, true));
    writer.entry(2, 7, b"later");
    let mut lost = writer.bytes;
    lost[before + 1500..after].fill(0);
    assert_eq!(read(&lost), (5, false));
    lost[before..after].fill(0);
    assert_eq!(read(&lost), (5, false), "zeros are not the end if more follows");
}

#[test]
fn a_raft_snapshot_replaces_entries() {
    let mut writer = write_ordinary_wal();
    writer.snapshot(4, 900);
    let log = read(&[writer.with_tail(0)], 100).unwrap();
    assert_eq!(log.last, Some(Position { term: 4, index: 900 }));
    assert_eq!(log.snapshot, log.last);
    let later = ReplayedLog { first: Some(901), ..log };
    assert_eq!(voters(&later, 0, 9), None);
}

/// The output of `etcdctl backup` for a member that has one: its first segment is named as if it had all entries.
#[test]
fn entries_before_the_raft_snapshot_may_be_missing() {
    let mut writer = Writer::begin(0);
    writer.entry(2, 26, b"");
    writer.conf(2, 27, 0, 0xb1);
    writer.state(2, 27);
    writer.snapshot(2, 25);
    let segment = writer.with_tail(64);
    let after = |snapshot| {
        let mut reader = SegmentReader::new(snapshot, 0);
        reader.open(SegmentName { seq: 0, index: 0 }, segment.len() as u64, true);
        reader.feed(&segment).map(|_| reader.finish())
    };
    let log = after(25).unwrap();
    assert_eq!(log.last, Some(Position { term: 2, index: 27 }));
    assert!(voters(&log, 25, 27).unwrap().voters.contains(&0xb1));
    for short in [0, 24] {
        assert!(after(short).unwrap_err().reason.contains("found entry 26 in the place"));
    }
}

#[test]
fn the_chain_of_checksums_continues_across_segments() {
    let first = write_ordinary_wal();
    let mut second = Writer::begin(first.crc);
    second.entry(2, 6, b"");
    let log = read(&[first.bytes.clone(), second.bytes.clone()], 100).unwrap();
    assert_eq!(log.last.unwrap().index, 6);
    // From the second alone, as etcd reads after a raft snapshot.
    let alone = &[second.bytes];
    assert_eq!(read_from(6, alone, 100).unwrap().last.unwrap().index, 6);
    let gap = read_from(5, alone, 100).unwrap_err();
    assert!(gap.reason.contains("found entry 6 in the place of entry 5"), "{gap:?}");
    let foreign = Writer::begin(first.crc ^ 1);
    let broken = read(&[first.bytes.clone(), foreign.bytes], 100).unwrap_err();
    assert!(broken.reason.contains("chain of checksums"), "{broken}");
    let mut cut = first.bytes;
    cut.truncate(cut.len() - 3);
    let broken = read(&[cut, Writer::begin(first.crc).bytes], 100).unwrap_err();
    assert_eq!(broken.segment, "0000000000000000-0000000000000000.wal");
}

#[test]
fn a_torn_end_is_accepted_and_a_changed_byte_is_not() {
    let intact = write_ordinary_wal();
    let before = intact.bytes.len();
    let mut writer = intact;
    writer.entry(2, 6, &[7; 4000]);
    let mut bytes = writer.with_tail(8192);
    // The disk wrote the first sectors of it, and then no more.
    bytes[before + 1500..before + 4100].fill(0);
    let log = read(&[bytes], 1000).unwrap();
    assert_eq!(log.last.unwrap().index, 5);
    assert_eq!(log.torn, Some(("0000000000000000-0000000000000000.wal".to_owned(), before as u64)));

    let mut bytes = write_ordinary_wal().with_tail(4096);
    let place = before - 700;
    bytes[place] ^= 1;
    let broken = read(&[bytes], 1000).unwrap_err();
    assert!(broken.reason.contains("checksum"), "{broken}");
    assert!(broken.offset < place as u64);
}

/// Each bit of a record's length, in a file that ends with the zeros that etcd puts there beforehand.
#[test]
fn a_changed_length_is_reported_as_damage() {
    let mut writer = Writer::begin(0);
    let before = writer.bytes.len();
    writer.entry(1, 1, &[7; 100]);
    writer.entry(1, 2, &[7; 100]);
    let intact = writer.with_tail(8192);
    for bit in 0..56 {
        let mut bytes = intact.clone();
        bytes[before + bit / 8] ^= 1 << (bit % 8);
        let ended = read(&[bytes], 16);
        assert!(ended.is_err(), "bit {bit}: {:?}", ended.unwrap().torn);
    }
}

#[test]
fn v2_writes_are_noticed_in_bare_and_wrapped_requests() {
    let request = |method: &str, path: &str| OldRequest { method: method.to_owned(), path: path.to_owned() };
    let wrapped = |old| NewRequest { old: Some(old) }.encode_to_vec();
    let holds = |data: &[u8]| {
        let mut writer = write_ordinary_wal();
        writer.entry(2, 6, data);
        read(&[writer.with_tail(0)], 100).unwrap().v2_changes.iter().any(|change| change.is_written)
    };
    assert!(holds(&wrapped(request("PUT", "/1/a"))));
    assert!(holds(&request("POST", "/1/a").encode_to_vec()));
    assert!(!holds(&wrapped(request("QGET", "/1/"))), "a health check writes nothing");
    assert!(!holds(&request("PUT", "/0/members/a1/attributes").encode_to_vec()), "etcd's own");
    assert!(!holds(b"\x1a\x03abc"));
}

fn raft_snapshot(store: &str) -> Vec<u8> {
    let metadata = RaftSnapshotMetadata {
        conf_state: Some(ConfState { voters: vec![1, 2], learners: vec![3] }),
        index: 100,
        term: 7,
    };
    let snapshot = SnapMessage { data: store.into(), metadata: Some(metadata) };
    let data = snapshot.encode_to_vec();
    SnapFile { crc: crc32c::crc32c(&data), data }.encode_to_vec()
}

/// The outer form of a `.snap` file (`snappb`).
#[derive(Clone, PartialEq, prost::Message)]
struct SnapFile {
    #[prost(uint32, tag = "1")]
    crc: u32,
    #[prost(bytes = "vec", tag = "2")]
    data: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct SnapMessage {
    #[prost(bytes = "vec", tag = "1")]
    data: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    metadata: Option<RaftSnapshotMetadata>,
}

const FULL: &str = r#"{"Root":{"Children":{"1":{"Children":{"a":{"Path":"/1/a","Value":"b"}}}}}}"#;

#[test]
fn a_raft_snapshot_is_checked_and_read() {
    let empty = r#"{"Root":{"Path":"/","Children":{"0":{"Children":{"members":{}}},"1":{"Path":"/1","Children":{}}}}}"#;
    let snap = read_snap(&raft_snapshot(empty)).unwrap();
    assert_eq!((snap.at.index, snap.at.term, &snap.v2), (100, 7, &super::V2Paths::default()));
    assert!(snap.members.voters.contains(&2) && snap.members.learners.contains(&3));
    assert_ne!(read_snap(&raft_snapshot(FULL)).unwrap().v2, snap.v2);
    let mut changed = raft_snapshot(FULL);
    let last = changed.len() - 1;
    changed[last] ^= 4;
    assert!(read_snap(&changed).unwrap_err().contains("checksum"));
    assert!(read_snap(&[]).is_err());
}

/// The power failed while etcd wrote the newest one.
#[test]
fn a_torn_raft_snapshot_is_skipped_if_the_log_goes_back_far_enough() {
    let (log, intact) = (write_ordinary_wal().with_tail(64), raft_snapshot(FULL));
    let found = |segment: &str, snap: &[u8]| {
        let (mut bytes, mut entries) = (Vec::new(), Vec::new());
        for (name, content) in [
            (segment, log.as_slice()),
            ("snap/0000000000000007-0000000000000064.snap", snap),
            ("snap/0000000000000007-00000000000000c8.snap", &intact[..40]),
        ] {
            entries.push(crate::etcd_files::archive::ArchiveFile {
                path: format!("member/{name}"),
                offset: bytes.len() as u64,
                size: content.len() as u64,
                modified: 0,
                sparse: false,
            });
            bytes.extend_from_slice(content);
        }
        crate::etcd_files::data_dir::read_archived_data_dir(bytes.as_slice(), &entries, "")
    };
    let first = "wal/0000000000000000-0000000000000000.wal";
    assert!(found(first, &intact).unwrap().v2_data, "the one before it was read");
    assert!(!found(first, &[]).unwrap().v2_data);
    let later = "wal/0000000000000001-0000000000000002.wal";
    let reason = found(later, &[]).unwrap_err().to_string();
    assert!(reason.contains("no raft snapshot that can be read covers"), "{reason}");
}

proptest! {
    #[test]
    fn random_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..4096), piece in 1_usize..600) {
        let _ = read(&[bytes.clone(), bytes], piece);
    }
}

#[test]
fn no_changed_bit_goes_unnoticed() {
    let intact = read(&[write_ordinary_wal().with_tail(0)], 333).unwrap();
    let bytes = write_ordinary_wal().bytes;
    for bit in 0..bytes.len() * 8 {
        let mut bytes = bytes.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        // Padding carries nothing.
        if let Ok(log) = read(&[bytes], 333) {
            assert!(log == intact || log.torn.is_some(), "byte {}, bit {}: {log:?}", bit / 8, bit % 8);
        }
    }
}

/// A request with this ID, which must be below 128.
fn request(id: u8) -> [u8; 5] {
    [0xa2, 0x06, 2, 0x08, id]
}

/// The index and the ID of each sampled entry, and of the last request.
fn sample(writer: Writer, indexes: &[u64]) -> Vec<(u64, u64)> {
    let bytes = writer.with_tail(64);
    let mut reader = SegmentReader::new(u64::MAX, 0).with_lookup(indexes.to_vec());
    reader.open(SegmentName { seq: 0, index: 0 }, bytes.len() as u64, true);
    reader.feed(&bytes).unwrap();
    reader.finish().sample.iter().map(|entry| (entry.index, entry.request)).collect()
}

/// Entries 1 to 4 of term 2, of which the first two are committed.
fn four_requests() -> Writer {
    let mut writer = Writer::begin(0);
    for index in 1..=4 {
        writer.entry(2, index.into(), &request(10 + index));
    }
    writer.state(2, 2);
    writer
}

#[test]
fn a_sample_has_the_first_request_of_each_term_and_the_last_one() {
    let mut writer = four_requests();
    writer.snapshot(2, 2);
    writer.entry(3, 5, b"");
    writer.entry(3, 6, &request(16));
    writer.entry(3, 7, &request(17));
    writer.entry(4, 8, b"");
    writer.state(4, 8);
    assert_eq!(sample(writer, &[3, 5]), [(1, 11), (3, 13), (5, 0), (6, 16), (7, 17)]);
}

#[test]
fn a_replaced_request_leaves_the_sample() {
    let mut writer = four_requests();
    writer.entry(3, 3, b"");
    assert_eq!(sample(writer, &[4]), [(1, 11), (2, 12)]);
}

#[test]
fn a_snapshot_from_a_leader_voids_the_earlier_requests() {
    for (term, index) in [(2, 9), (3, 3)] {
        let mut writer = four_requests();
        writer.snapshot(term, index);
        assert_eq!(sample(writer, &[2]), []);
    }
}
