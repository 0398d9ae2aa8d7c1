//! Salvages databases with damage in known places. Everything readable must come back, and everything missing must be reported.

use std::collections::BTreeMap;
use std::io::{Read, Seek, SeekFrom, Write};

use super::super::bolt::{Database, Writer};
use super::super::file::read_database_content;
use super::super::key_value::{KeyValue, Revision, RevisionKey};
use super::*;
use crate::base::printable::escape_invalid_utf8;

const PAGE: usize = 4096;

pub(super) type Values = BTreeMap<String, String>;

/// Each key is written once, at its own revision from 2 on.
pub(super) fn values(count: u64) -> Values {
    let value = |number: u64| format!("value {number} ").repeat([1, 7, 900][usize::try_from(number % 3).unwrap()]);
    (2..count + 2).map(|number| (format!("key-{number:05}"), value(number))).collect()
}

/// `applied`: the last entry of the log that it has.
pub(super) fn database(values: &Values, applied: u64) -> Vec<u8> {
    let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
    for (number, (key, value)) in (2..).zip(values) {
        let stored = KeyValue {
            key: key.as_bytes(),
            created: number,
            modified: number,
            version: 1,
            value: value.as_bytes(),
            lease: 0,
        };
        let revision = Revision { main: number, sub: 0 };
        writer.put(&revision.encode(), &stored.encode()).unwrap();
    }
    writer.end_bucket(b"key").unwrap();
    writer.put(b"consistent_index", &applied.to_be_bytes()).unwrap();
    writer.end_bucket(b"meta").unwrap();
    read(writer.finish().unwrap())
}

fn read(mut file: File) -> Vec<u8> {
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(0)).unwrap();
    file.read_to_end(&mut bytes).unwrap();
    bytes
}

pub(super) fn source(bytes: &[u8]) -> FileSource {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(bytes).unwrap();
    FileSource::new(file).unwrap()
}

fn salvage_databases(databases: &[Vec<u8>]) -> (Values, Salvaged) {
    let replicas: Vec<DamagedReplica> = databases
        .iter()
        .map(|bytes| DamagedReplica { name: "here".to_owned(), database: Some(source(bytes)), log: Vec::new() })
        .collect();
    let (found, _, salvaged) = salvage_and_read(&replicas);
    (found.into_iter().map(|(key, (value, _))| (key, value)).collect(), salvaged)
}

/// The new backup's keys with their values and revisions, its revision, and what it lacks.
pub(super) fn salvage_and_read(replicas: &[DamagedReplica]) -> (BTreeMap<String, (String, u64)>, u64, Salvaged) {
    let made = salvage(replicas, tempfile::tempfile().unwrap()).unwrap();
    let bytes = read(made.file);
    let body = &bytes[..bytes.len() - 32];
    assert_eq!(crate::base::hash::Sha256::digest(body), bytes[bytes.len() - 32..]);
    let content = read_database_content(body).unwrap();
    let database = Database::open(body).unwrap();
    let mut visited = database.new_visited_set();
    let buckets = database.read_buckets(&mut visited).unwrap();
    let keys = buckets.iter().find(|bucket| bucket.name == b"key").unwrap();
    let mut found = BTreeMap::new();
    database
        .walk_bucket(keys, &mut visited, |_, key, value| {
            let stored = KeyValue::decode(value).unwrap();
            let RevisionKey { revision, deleted } = RevisionKey::parse(key).unwrap();
            if !deleted {
                found.insert(escape_invalid_utf8(stored.key), (escape_invalid_utf8(stored.value), revision.main));
            }
            Ok(())
        })
        .unwrap();
    assert_eq!(content.keys, found.len() as u64);
    (found, content.store_revision(), made.salvaged)
}

/// Every key is right, or within what is reported as unreadable.
pub(super) fn assert_losses_are_reported(known: &Values, found: &Values, salvaged: &Salvaged, what: &str) {
    let mut missing = 0;
    for (number, (key, value)) in (2..).zip(known) {
        if let Some(own) = found.get(key) {
            assert_eq!(own, value, "{what}: {key}");
            continue;
        }
        missing += 1;
        let covers_key =
            |(first, last): &(u64, Option<u64>)| *first <= number && last.is_none_or(|last| number <= last);
        assert!(salvaged.revisions.iter().any(covers_key), "{what}: {key} is missing: {salvaged:?}");
    }
    assert!(found.keys().all(|key| known.contains_key(key)), "{what}");
    if !salvaged.has_open_end() && !salvaged.estimated {
        assert_eq!(salvaged.missing, missing, "{what}: {salvaged:?}");
    }
}

#[test]
fn an_intact_database_is_salvaged_completely() {
    let known = values(700);
    let (found, salvaged) = salvage_databases(&[database(&known, 9)]);
    assert!(found == known);
    assert_eq!((salvaged.summarize_loss().as_str(), salvaged.pages), ("no key missing", 0));
}

#[test]
fn the_loss_of_a_page_does_not_affect_others() {
    let known = values(700);
    let intact = database(&known, 9);
    let pages = intact.len() / PAGE;
    assert!(pages > 200);
    for page in (0..pages).filter(|page| page % 31 == 0 || *page < 4 || *page + 4 > pages) {
        for fill in [0, 0xff] {
            let mut broken = intact.clone();
            broken[page * PAGE..(page + 1) * PAGE].fill(fill);
            let (found, salvaged) = salvage_databases(&[broken]);
            assert_losses_are_reported(&known, &found, &salvaged, &format!("page {page} of {pages} with {fill}"));
            // Leaves stay readable if a branch is lost.
            assert!(found.len() + 60 > known.len(), "page {page}: {} keys", found.len());
        }
    }
}

/// Whatever a lost sector leaves in the place of a key, no loss is silent.
#[test]
fn keys_that_are_overwritten_are_reported() {
    let known = values(700);
    let intact = database(&known, 9);
    for main in [2, 3, 350, 700, 701] {
        let key = Revision { main, sub: 0 }.encode();
        let places: Vec<usize> = (0..intact.len() - key.len()).filter(|at| intact[*at..].starts_with(&key)).collect();
        assert!(!places.is_empty());
        for at in places {
            for (byte, length) in [(0xff, key.len()), (0, key.len()), (0xff, 8), (0x55, 4)] {
                let mut broken = intact.clone();
                broken[at..at + length].fill(byte);
                let (found, salvaged) = salvage_databases(&[broken]);
                assert_losses_are_reported(
                    &known,
                    &found,
                    &salvaged,
                    &format!("{length} bytes of key {main} at {at}: {byte:x}"),
                );
            }
        }
    }
}

#[test]
fn the_rest_of_a_truncated_file_is_salvaged() {
    let known = values(700);
    let intact = database(&known, 9);
    for part in [2, 3, 10] {
        let cut = intact.len() - intact.len() / part;
        let (found, salvaged) = salvage_databases(&[intact[..cut].to_vec()]);
        assert_losses_are_reported(&known, &found, &salvaged, &format!("1/{part} is gone"));
        assert!(found.len() * part > known.len() * (part - 1) / 2, "{part}: {}", found.len());
        assert!(salvaged.has_open_end(), "{salvaged:?}");
    }
}

#[test]
fn damaged_replicas_complete_each_other() {
    let known = values(700);
    let mut replicas = [database(&known, 9), database(&known, 9), database(&known, 9)];
    let pages = replicas[0].len() / PAGE;
    for page in 3..pages {
        replicas[page / 30 % 3][page * PAGE..(page + 1) * PAGE].fill(0);
    }
    let (found, salvaged) = salvage_databases(&replicas);
    assert!(found == known, "{} of {}: {salvaged:?}", found.len(), known.len());
    assert_eq!(salvaged.missing, 0);
}

/// 400 keys. After the first 200, a restore has bumped the revision by a billion and marked the history as compacted.
fn bumped_database() -> Vec<u8> {
    const BUMPED: u64 = 1_000_000_000;
    let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
    for main in (2..202).chain(BUMPED..=BUMPED + 200) {
        let (key, value) = (format!("key-{main}"), "value ".repeat(30));
        let stored = KeyValue {
            key: key.as_bytes(),
            created: main,
            modified: main,
            version: 1,
            value: value.as_bytes(),
            lease: 0,
        };
        let stored = if main == BUMPED { Vec::new() } else { stored.encode() };
        writer.put(&Revision { main, sub: 0 }.encode(), &stored).unwrap();
    }
    writer.end_bucket(b"key").unwrap();
    writer.put(b"finishedCompactRev", &Revision { main: BUMPED, sub: 0 }.encode()).unwrap();
    writer.end_bucket(b"meta").unwrap();
    read(writer.finish().unwrap())
}

#[test]
fn bumped_revisions_are_not_counted_as_missing_keys() {
    let intact = bumped_database();
    let mut most = 0;
    for page in 2..intact.len() / PAGE {
        let mut broken = intact.clone();
        broken[page * PAGE..(page + 1) * PAGE].fill(0);
        let (found, salvaged) = salvage_databases(&[broken]);
        let lost = 400 - found.len() as u64;
        assert!(salvaged.missing <= lost + 40, "page {page}: {lost} keys are lost: {salvaged:?}");
        assert!(salvaged.missing >= lost / 2 || salvaged.has_open_end(), "page {page}: {lost} keys: {salvaged:?}");
        most = most.max(salvaged.missing);
    }
    assert!(most > 0, "the damage hit no key");
}

#[test]
fn the_empty_entry_of_a_bump_is_not_listed_as_a_missing_key() {
    let intact = bumped_database();
    let (mut named, other) = (0, 2);
    for page in other + 1..intact.len() / PAGE {
        // The page moves to the place of the free list, where it is read as an outdated version of itself.
        let mut broken = intact.clone();
        broken.copy_within(page * PAGE + 8..(page + 1) * PAGE, other * PAGE + 8);
        broken[page * PAGE..(page + 1) * PAGE].fill(0);
        let (_, salvaged) = salvage_databases(&[broken]);
        assert!(!salvaged.keys.contains(&String::new()), "page {page}: {salvaged:?}");
        named += salvaged.keys.len();
    }
    assert!(named > 0, "no key was named");
}

#[test]
fn random_damage_does_not_panic() {
    let known = values(200);
    let intact = database(&known, 9);
    let mut seed = 7_u64;
    let mut next = |below: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        usize::try_from(seed >> 33).unwrap() % below
    };
    for _ in 0..60 {
        let mut broken = intact.clone();
        for _ in 0..20 {
            let place = next(broken.len());
            broken[place] = u8::try_from(next(256)).unwrap();
        }
        salvage_databases(&[broken]);
    }
    salvage_databases(&[vec![0; 50_000]]);
    salvage_databases(&[b"no database".to_vec()]);
}
