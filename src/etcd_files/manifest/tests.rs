use super::*;

/// A verified live backup.
pub(crate) fn sample_manifest(name: &str, taken: Timestamp) -> Manifest {
    Manifest {
        schema: SCHEMA.to_owned(),
        made_by: None,
        name: name.to_owned(),
        cluster: "c".to_owned(),
        taken,
        how: BackupMethod::Live,
        form: Form::Snapshot,
        run: None,
        step: None,
        file: "snapshot.db".to_owned(),
        size: 20_512,
        sha256: "ab".repeat(32),
        blake3: None,
        reader: None,
        source: BackupSource { cluster_id: Some(Id(0x1a)), ..BackupSource::default() },
        content: BackupContent::default(),
        v2_data: false,
        forced: None,
        extracted: None,
        encrypted: None,
        salvaged: None,
        moved_from: None,
        restored_as: Vec::new(),
        chain_mismatch: None,
        attachments: Attachments::default(),
        taken_after: Vec::new(),
        verified: Some(Verified { at: taken, run: None, digest: None, boot: None }),
        damage: None,
    }
}

#[test]
fn a_manifest_is_one_flat_json_object() {
    let manifest = sample_manifest("b", Timestamp::UNIX_EPOCH);
    let text = serde_json::to_string(&manifest).unwrap();
    assert!(text.contains("\"cluster_id\":\"1a\"") && text.contains("\"revision\":0"), "{text}");
    assert_eq!(serde_json::from_str::<Manifest>(&text).unwrap(), manifest);
}

#[test]
fn the_store_revision_is_at_least_the_compacted_one() {
    let at = |revision, compacted| {
        let content = BackupContent { revision, compacted, ..BackupContent::default() };
        content.store_revision()
    };
    assert_eq!([at(0, None), at(5, None), at(5, Some(3)), at(5, Some(6))], [1, 5, 5, 6]);
}

#[test]
fn entries_that_a_database_lacks_are_described() {
    let mut manifest = sample_manifest("x-db", Timestamp::UNIX_EPOCH);
    assert_eq!(manifest.describe_shortcomings(), None);
    let mut lacks = |missing_entries, uncertain_entries| {
        let (from, applied_entries, logical) = ("x".to_owned(), 0, false);
        manifest.extracted = Some(Extracted {
            from,
            applied_entries,
            missing_entries,
            uncertain_entries,
            logical,
            ..Extracted::default()
        });
        manifest.describe_shortcomings()
    };
    let warning = |entries: &str| {
        Some(format!(
            "{entries} in the log of backup x had not reached its database: what was written there is missing. With the data directory that x \
             was made from, `etcdops backups salvage DIRECTORY` also reads the log"
        ))
    };
    assert_eq!(lacks(0, 0), None);
    assert_eq!(lacks(1, 0), warning("1 committed entry"));
    assert_eq!(lacks(0, 1), warning("1 entry, possibly acknowledged,"));
    assert_eq!(lacks(1204, 2), warning("1,204 committed entries and 2 more, possibly acknowledged,"));
}

/// Earlier versions did not apply the log.
#[test]
fn extracted_backup_reports_wal_replay() {
    let mut manifest = sample_manifest("x-db", Timestamp::UNIX_EPOCH);
    let old = r#"{"from":"x","missing_entries":0,"uncertain_entries":0}"#;
    let extracted: Extracted = serde_json::from_str(old).unwrap();
    manifest.extracted = Some(extracted.clone());
    assert_eq!(manifest.describe_shortcomings(), None);
    manifest.extracted = Some(Extracted { applied_entries: 101, ..extracted });
    let lacks = manifest.describe_shortcomings().unwrap();
    assert!(lacks.contains("estimated the effect of 101 entries in the WAL of backup x"), "{lacks}");
}

#[test]
fn the_age_of_an_added_file_is_a_minimum() {
    let mut manifest = sample_manifest("b", Timestamp::UNIX_EPOCH);
    let now = Timestamp::from_second(7200).unwrap();
    assert_eq!(manifest.format_age(now), "2 hours");
    assert_eq!(manifest.format_age(Timestamp::from_second(59).unwrap()), "less than 2 minutes");
    manifest.how = BackupMethod::Added;
    assert_eq!(manifest.format_age(now), "at least 2 hours (by the time of its file)");
}

#[test]
fn a_backup_may_be_ten_minutes_ahead_of_the_clock() {
    let is_ahead = |seconds| {
        sample_manifest("b", Timestamp::from_second(seconds).unwrap()).is_dated_in_future(Timestamp::UNIX_EPOCH)
    };
    assert_eq!([600, 601].map(is_ahead), [false, true]);
}
