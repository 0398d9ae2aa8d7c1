//! Keys of written databases, with history, deletions and a compaction that has not happened.

use super::super::bolt::Writer;
use super::super::source::FileSource;
use super::*;

/// Each entry is a key with its value; no value: it is deleted.
fn build_database(entries: &[(&str, Option<&str>)]) -> FileSource {
    let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
    for (main, (key, value)) in (2..).zip(entries) {
        let mut revision = Revision { main, sub: 0 }.encode();
        let stored = KeyValue {
            key: key.as_bytes(),
            created: main,
            modified: main,
            version: 1,
            value: value.unwrap_or_default().as_bytes(),
            lease: 0,
        };
        if value.is_none() {
            revision.push(b't');
        }
        writer.put(&revision, &stored.encode()).unwrap();
    }
    writer.end_bucket(b"key").unwrap();
    FileSource::new(writer.finish().unwrap()).unwrap()
}

fn list_keys(source: &FileSource) -> Vec<String> {
    let mut keys = Keys::read(source, &Selection::default()).unwrap();
    let values = KeyValues::open(source).unwrap();
    let mut found = Vec::new();
    while let Some((key, latest)) = keys.next_present().unwrap() {
        let value = values.read_at_revision(latest.revision, &key).unwrap();
        assert!(values.read_at_revision(latest.revision, b"/another").is_err());
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        found.push(format!("{}={}", text(&key), text(&value)));
    }
    found
}

const OLD: &[(&str, Option<&str>)] = &[
    ("/a/same", Some("1")),
    ("/a/changed", Some("1")),
    ("/a/gone", Some("1")),
    ("/a/again", Some("1")),
    ("/a/again", None),
    ("/b/other", Some("1")),
];
const NEW: &[(&str, Option<&str>)] = &[
    ("/a/changed", Some("1")),
    ("/a/changed", Some("2")),
    ("/a/again", Some("3")),
    ("/a/gone", None),
    ("/a/same", Some("0")),
    ("/a/same", Some("1")),
    ("/b/other", Some("2")),
];

#[test]
fn only_the_last_revision_of_a_key_counts() {
    let new = build_database(NEW);
    assert_eq!(list_keys(&new), ["/a/again=3", "/a/changed=2", "/a/same=1", "/b/other=2"]);
    let value = |key: &str| read_value(&new, key.as_bytes()).unwrap();
    assert_eq!((value("/a/changed"), value("/a/gone")), (Some(b"2".to_vec()), None));
}

/// Trees of one to three levels. Each key has its own lease, and only the even leases still exist.
#[test]
fn a_database_is_read_and_copied_as_of_any_revision() {
    for (count, value) in [(3_u64, 1), (60, 900), (300, 3000)] {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut writer = Writer::new(file.reopen().unwrap()).unwrap();
        for main in 2..count + 2 {
            let (key, value) = (main.to_be_bytes(), vec![7; value]);
            let stored = KeyValue { key: &key, value: &value, lease: main, ..KeyValue::default() };
            writer.put(&Revision::first_of(main).encode(), &stored.encode()).unwrap();
        }
        writer.end_bucket(b"key").unwrap();
        for lease in (2..count + 2).step_by(2) {
            writer.put(&lease.to_be_bytes(), b"kept").unwrap();
        }
        writer.end_bucket(b"lease").unwrap();
        writer.finish().unwrap();
        let as_of = |revision| DatabasePart::open(file.path()).unwrap().as_of(Some(revision));
        for revision in 1..count + 2 {
            let found = Keys::read(&as_of(revision).unwrap(), &Selection::default()).unwrap().count();
            assert_eq!(found as u64, revision - 1, "{count} keys");
        }
        assert!(as_of(count + 2).is_err());

        let copy = Replay::without_changes(&as_of(count).unwrap())
            .write(KeptHistory::All, tempfile::tempfile().unwrap())
            .unwrap();
        assert_eq!(read_revision_range(&copy).unwrap(), 1..=count);
        let database = Database::open(&copy).unwrap();
        let leases = database.read_buckets(&mut database.new_visited_set()).unwrap().remove(1);
        let record = |lease: u64| database.get(&leases, &lease.to_be_bytes()).unwrap();
        assert_eq!((record(2), record(3)), (Some(b"kept".to_vec()), Some(vec![0x08, 3, 0x10, 60])));
        assert!((2..=count).all(|lease| record(lease).is_some()));
        assert_eq!(record(count + 1).is_some(), count % 2 == 1, "a later lease is not recreated");
    }
}

#[test]
fn a_difference_compares_values_not_revisions() {
    let selection = Selection { prefix: Some("/a/".to_owned()), ..Selection::default() };
    let mut found = Vec::new();
    diff_keys(&build_database(OLD), &build_database(NEW), &selection, |change, key| {
        let sign = match change {
            KeyDifference::Added => '+',
            KeyDifference::Changed => '~',
            KeyDifference::Removed => '-',
        };
        found.push(format!("{sign}{}", String::from_utf8_lossy(key)));
        Ok(())
    })
    .unwrap();
    assert_eq!(found, ["+/a/again", "~/a/changed", "-/a/gone"]);
}

#[test]
fn the_size_of_a_prefix_includes_its_history() {
    let weights = measure_space_usage(&build_database(OLD), &Selection::default(), 1).unwrap().prefixes;
    let below = weights[&b"/a/"[..]];
    assert_eq!((below.keys, below.old, weights[&b"/b/"[..]].keys), (3, 2, 1));
    assert!(below.bytes > 3 * 17 && below.old_bytes > 0);
}
