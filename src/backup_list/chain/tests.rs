use super::*;
use crate::backup_list::samples::sample;
use crate::etcd_files::ChainMismatch;

fn second(number: u64) -> Timestamp {
    Timestamp::from_second(number.cast_signed()).unwrap()
}

/// Each revision is written at the second with its number.
fn file(first: u64, last: u64) -> String {
    ChangeFile::new(first..=last, second(last), b"", true).name()
}

/// A backup that was taken at this revision, with these files.
pub(crate) fn followed(name: &str, revision: u64, files: &[(u64, u64)]) -> StoredBackup {
    let mut backup = sample(name, second(revision));
    backup.manifest.content.revision = revision;
    backup.with_chain(&ChangeFiles::from_names(files.iter().map(|(first, last)| file(*first, *last))), 0)
}

fn list(mut backups: Vec<StoredBackup>) -> BackupList {
    sort_newest_first(&mut backups);
    BackupList { backups, broken: Vec::new() }
}

#[test]
fn the_first_format_of_a_name_is_read_and_nothing_else() {
    let name = "changes-11-20-1799550000123-0123456789abcdef.zst.age";
    let parsed = ChangeFile::parse(name).unwrap();
    assert_eq!((parsed.first, parsed.last, parsed.last_write.as_millisecond()), (11, 20, 1_799_550_000_123));
    assert!(parsed.is_encrypted && ChangeFile::parse(&format!("{name}.damaged")).unwrap().is_damaged);

    for (right, wrong) in
        [("11", "21"), ("11", "011"), ("20", "18446744073709551615"), ("abcdef", "/../.."), (".age", ".bak")]
    {
        assert_eq!(ChangeFile::parse(&name.replacen(right, wrong, 1)), None, "{wrong}");
    }
}

#[test]
fn a_chain_goes_through_overlaps_and_ends_at_a_gap() {
    let end = |files: &[(u64, u64)]| followed("b", 10, files).chain.map(|chain| (chain.revision, chain.ends_early));
    let missing = |revision: u64| Some(format!("the change file with revision {revision} is missing"));

    assert_eq!(end(&[]), None);
    assert_eq!(end(&[(3, 10)]), None);
    assert_eq!(end(&[(5, 12), (13, 13), (13, 20), (14, 15), (18, 25)]), Some((25, None)));
    assert_eq!(end(&[(11, 12), (14, 20)]), Some((12, missing(13))));
    assert_eq!(end(&[(12, 20)]), Some((10, missing(11))));
}

#[test]
fn a_corrupt_or_lost_last_file_is_named() {
    let base = followed("b", 10, &[]);
    let reason = |names: &[String], known_end| {
        base.clone()
            .with_chain(&ChangeFiles::from_names(names), known_end)
            .chain
            .unwrap()
            .ends_early
            .unwrap_or_default()
    };

    assert_eq!(reason(&[file(11, 12)], 12), "");
    assert!(reason(&[file(11, 12)], 15).ends_with("13 is missing"));
    assert!(reason(&[file(11, 12), file(13, 15) + DAMAGED_ENDING], 0).ends_with("13 is corrupt"));
    assert_eq!(reason(&[file(11, 12), file(13, 15), file(11, 15) + DAMAGED_ENDING], 0), "", "its parts remain");
}

#[test]
fn the_end_of_a_chain_competes_with_other_backups_by_its_last_write() {
    let default = |backups: Vec<StoredBackup>, observed: u64| {
        let all = list(backups).with_chain_ends(second(observed));
        all.default_for_restore(None, second(99)).unwrap().manifest.name.clone()
    };
    let old = followed("old", 10, &[(11, 30)]);

    assert_eq!(default(vec![old.clone(), followed("new", 20, &[])], 99), "old-rev-30");
    assert_eq!(default(vec![old.clone(), followed("new", 20, &[(11, 40)])], 99), "new-rev-40");
    assert_eq!(default(vec![old.clone(), followed("new", 35, &[])], 99), "new");
    assert_eq!(default(vec![old.clone()], 29), "old", "it has grown since the members were read");

    let mut wrong = old;
    wrong.manifest.chain_mismatch = Some(ChainMismatch { backup: "new".to_owned(), revision: 20, keys: 1 });
    assert_eq!(default(vec![wrong, followed("new", 20, &[])], 99), "new");
}

#[test]
fn a_time_is_reached_only_with_evidence_that_no_write_is_missing() {
    let mut idle = followed("next", 50, &[]);
    let reaches = |next: &StoredBackup, time| {
        let store = list(vec![followed("old", 10, &[(11, 30)]), next.clone()]);
        store.reaches(store.find("old").unwrap(), second(time), None)
    };

    assert!(reaches(&idle, 30) && !reaches(&idle, 40));
    idle.manifest.content.revision = 30;
    assert!(reaches(&idle, 40) && !reaches(&idle, 51));
}
