use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::etcd_files::changes::Event;
use crate::etcd_files::keys::DatabasePart;

/// The stored form of each present key.
type State = BTreeMap<Vec<u8>, Vec<u8>>;

/// The writes of one revision: a key, and its value size and lease, or `None` to delete it.
type Transaction = BTreeMap<u8, Option<(usize, u64)>>;

/// Returns the changes from revision 2 on, and the state at each revision.
fn apply(transactions: &[Transaction]) -> (Vec<Change>, BTreeMap<u64, State>) {
    let mut changes = Vec::new();
    let mut states = BTreeMap::from([(1, State::new())]);
    let mut state = State::new();

    for transaction in transactions {
        let revision = changes.len() as u64 + 2;
        let mut events = Vec::new();
        for (key, write) in transaction {
            let key = [b'k', *key];
            let Some((size, lease)) = write else {
                events.extend(state.remove(key.as_slice()).map(|_| Event::deletion(&key)));
                continue;
            };

            let old = state.get(key.as_slice()).map(|stored| KeyValue::decode(stored).unwrap());
            let (created, version) = old.map_or((revision, 1), |old| (old.created, old.version + 1));
            let value = vec![b'v'; *size];
            let put =
                Event::put(&KeyValue { key: &key, created, modified: revision, version, value: &value, lease: *lease });
            state.insert(key.to_vec(), put.stored.to_vec());
            events.push(put);
        }

        if !events.is_empty() {
            changes.push(Change { revision, events, ..Change::default() });
            states.insert(revision, state.clone());
        }
    }
    (changes, states)
}

/// A database with these changes, Raft index 77, and lease 1.
fn write_base(changes: &[Change]) -> File {
    let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
    for (key, value) in changes.iter().flat_map(Change::entries) {
        writer.put(&key.encode(), value).unwrap();
    }
    writer.end_bucket(b"key").unwrap();
    writer.put(&1_u64.to_be_bytes(), &Lease { id: 1, ttl: 11 }.encode_to_vec()).unwrap();
    writer.end_bucket(b"lease").unwrap();
    writer.put(b"consistent_index", &77_u64.to_be_bytes()).unwrap();
    writer.end_bucket(b"meta").unwrap();
    writer.finish().unwrap()
}

fn replay(base: &[Change], later: &[Change], kept: KeptHistory) -> tempfile::NamedTempFile {
    let changes = |visit: ChangeVisitor<'_>| later.iter().try_for_each(visit);
    let file = tempfile::NamedTempFile::new().unwrap();
    Replay { source: &write_base(base), changes: &changes }.write(kept, file.reopen().unwrap()).unwrap();
    file
}

fn read_state(file: &tempfile::NamedTempFile, revision: u64) -> State {
    let mut state = State::new();
    for_each_entry(&DatabasePart::open(file.path()).unwrap().as_of(Some(revision)).unwrap(), |entry| {
        if entry.deleted {
            state.remove(entry.stored.key);
        } else {
            state.insert(entry.stored.key.to_vec(), entry.stored.encode());
        }
        Ok(())
    })
    .unwrap();
    state
}

fn read_record(file: &File, bucket: &[u8], key: &[u8]) -> Option<Vec<u8>> {
    let database = Database::open(file).unwrap();
    let buckets = database.read_buckets(&mut database.new_visited_set()).unwrap();
    database.get(buckets.iter().find(|found| found.name == bucket).unwrap(), key).unwrap()
}

fn read_ttl(file: &File, lease: u64) -> Option<u64> {
    read_record(file, b"lease", &lease.to_be_bytes()).map(|record| Lease::decode(record.as_slice()).unwrap().ttl)
}

fn put(key: u8, size: usize, lease: u64) -> Transaction {
    Transaction::from([(key, Some((size, lease)))])
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn every_revision_that_is_kept_equals_the_cluster_at_that_revision(
        transactions in prop::collection::vec(
            prop::collection::btree_map(
                0_u8..6,
                prop::option::weighted(0.7, (prop::sample::select(vec![0, 9, 5000, 40_000]), 0_u64..4)),
                1..4,
            ),
            1..30,
        ),
        cut in any::<prop::sample::Index>(),
    ) {
        let (changes, states) = apply(&transactions);
        let (base, later) = changes.split_at(cut.index(changes.len() + 1));
        let last = changes.len() as u64 + 1;

        for kept in [KeptHistory::All, KeptHistory::Recent] {
            let file = replay(base, later, kept);
            let revisions = read_revision_range(file.as_file()).unwrap();
            prop_assert_eq!(*revisions.end(), last);
            prop_assert!(kept == KeptHistory::Recent || *revisions.start() == 1);
            for revision in revisions {
                prop_assert!(read_state(&file, revision) == states[&revision], "{:?} at {}", kept, revision);
            }

            for stored in states[&last].values() {
                let lease = KeyValue::decode(stored).unwrap().lease;
                prop_assert!(lease == 0 || read_ttl(file.as_file(), lease).is_some());
            }
        }
    }
}

#[test]
fn old_history_is_dropped_and_the_last_revisions_stay() {
    for (size, oldest) in [(10, 2001), (10_000, 2995)] {
        let (changes, _) = apply(&vec![put(0, size, 0); 3000]);
        let file = replay(&changes[..5], &changes[5..], KeptHistory::Recent);

        assert_eq!(read_revision_range(file.as_file()).unwrap(), oldest..=3001);
        assert!(file.as_file().metadata().unwrap().len() < 150_000);
    }
}

#[test]
fn the_values_that_the_last_revision_deletes_do_not_fill_the_database() {
    let mut transactions: Vec<Transaction> = (0..20).map(|key| put(key, 100_000, 0)).collect();
    transactions.push((0..20).map(|key| (key, None)).collect());
    let (changes, _) = apply(&transactions);
    let file = replay(&changes[..1], &changes[1..], KeptHistory::Recent);

    assert_eq!(read_revision_range(file.as_file()).unwrap(), 22..=22);
    assert!(read_state(&file, 22).is_empty() && file.as_file().metadata().unwrap().len() < 50_000);
}

#[test]
fn a_lease_gets_the_last_ttl_that_was_stored() {
    let (mut changes, _) = apply(&[put(0, 1, 1), put(1, 1, 2), put(2, 1, 3), put(3, 1, 4), put(3, 1, 0)]);
    let ttl = |id, ttl| Change { lease: Some(Lease { id, ttl }), ..Change::default() };
    changes.insert(2, ttl(2, 900));
    changes.extend([ttl(2, 30), ttl(4, 30)]);
    let file = replay(&changes[..1], &changes[1..], KeptHistory::Recent);

    let ttls = [1, 2, 3, 4].map(|lease| read_ttl(file.as_file(), lease));
    assert_eq!(ttls, [Some(11), Some(30), Some(REVIVED_LEASE_TTL), None]);
}

#[test]
fn only_a_database_with_changes_forgets_its_raft_index() {
    let (changes, _) = apply(&[put(0, 1, 0), put(1, 1, 0)]);
    let index =
        |later| read_record(replay(&changes[..1], later, KeptHistory::Recent).as_file(), b"meta", b"consistent_index");

    assert_eq!(index(&[]), Some(77_u64.to_be_bytes().to_vec()));
    assert_eq!(index(&changes[1..]), Some(vec![0; 8]));
}

#[test]
fn a_comparison_counts_keys_with_another_value_revision_or_lease() {
    let count = |other: &[Transaction]| {
        let (changes, _) = apply(&[put(0, 1, 0), put(1, 1, 0), put(2, 1, 0)]);
        let later = |visit: ChangeVisitor<'_>| changes[1..].iter().try_for_each(visit);
        let replay = Replay { source: &write_base(&changes[..1]), changes: &later };
        replay.count_differences(&write_base(&apply(other).0)).unwrap()
    };

    assert_eq!(count(&[put(0, 1, 0), put(1, 1, 0), put(2, 1, 0)]), 0);
    assert_eq!(count(&[put(0, 1, 0), put(1, 2, 0), put(2, 1, 7)]), 2);
    assert_eq!(count(&[put(0, 1, 0), put(2, 1, 0), put(1, 1, 0)]), 2);
    assert_eq!(count(&[put(0, 1, 0), put(1, 1, 0), put(3, 1, 0)]), 2);
}
