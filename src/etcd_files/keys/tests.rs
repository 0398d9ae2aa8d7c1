//! Keys of written databases, with history, deletions and a compaction that has not happened.

use super::super::bolt::Writer;
use super::super::source::FileSource;
use super::*;

/// Each entry is a key with its value; no value: it is deleted.
fn database(entries: &[(&str, Option<&str>)]) -> FileSource {
    let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
    for (main, (key, value)) in (2..).zip(entries) {
        let mut revision = Revision { main, sub: 0 }.written();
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
        writer.put(&revision, &stored.written()).unwrap();
    }
    writer.end_bucket(b"key").unwrap();
    FileSource::new(writer.finish().unwrap()).unwrap()
}

fn listed(source: &FileSource) -> Vec<String> {
    let mut keys = Keys::read(source, &Selection::default()).unwrap();
    let values = KeyValues::open(source).unwrap();
    let mut found = Vec::new();
    while let Some((key, latest)) = keys.next_present().unwrap() {
        let value = values.at(latest.revision, &key).unwrap();
        assert!(values.at(latest.revision, b"/another").is_err());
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
    let new = database(NEW);
    assert_eq!(listed(&new), ["/a/again=3", "/a/changed=2", "/a/same=1", "/b/other=2"]);
    let value = |key: &str| value_of(&new, key.as_bytes()).unwrap();
    assert_eq!((value("/a/changed"), value("/a/gone")), (Some(b"2".to_vec()), None));
}

#[test]
fn a_difference_compares_values_not_revisions() {
    let selection = Selection { prefix: Some("/a/".to_owned()), ..Selection::default() };
    let mut found = Vec::new();
    difference(&database(OLD), &database(NEW), &selection, |change, key| {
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
    let weights = weigh(&database(OLD), &Selection::default(), 1).unwrap().prefixes;
    let below = weights[&b"/a/"[..]];
    assert_eq!((below.keys, below.old, weights[&b"/b/"[..]].keys), (3, 2, 1));
    assert!(below.bytes > 3 * 17 && below.old_bytes > 0);
}
