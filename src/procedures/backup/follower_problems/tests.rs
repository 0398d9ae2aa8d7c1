use super::*;
use crate::backup_list::chain::tests::followed;
use crate::backup_list::follower::CopiedChanges;

const PLACE: &str = "s3://b";

fn second(number: i64) -> Timestamp {
    Timestamp::from_second(number).unwrap()
}

/// It has stored revision 30, and has last confirmed that at second 1000.
fn record() -> FollowerRecord {
    let text = br#"{"schema": "etcdops/follower/v1",
        "process": {"machine": "bastion", "account": "ops", "started": "1970-01-01T00:00:00Z",
            "service": "etcdops-follow-prod.service", "is_user_unit": false},
        "bases": ["base"], "position": {"cluster_id": "1a", "revision": 30, "tail": {"first": 2, "last": 30, "digest": "ab"}},
        "confirmed": "1970-01-01T00:16:40Z", "users": {"revision": 1, "is_auth_disabled": false}, "copies": {},
        "error": null, "is_ended": false}"#;
    FollowerRecord::parse(text).unwrap()
}

fn report(record: &FollowerRecord, chain_end: u64, places: &[OffSite], now: i64) -> String {
    let store = BackupList { backups: vec![followed("base", 10, &[(11, chain_end)])], broken: Vec::new() };
    find_lag(record, &store, places, second(now))
        .iter()
        .map(|problem| format!("{} {}", problem.text, problem.hint))
        .collect()
}

#[test]
fn an_idle_cluster_is_no_lag_but_a_silent_follower_is() {
    assert_eq!(report(&record(), 30, &[], 1060), "");

    let reported = report(&record(), 30, &[], 1600);
    assert!(reported.contains("lose the writes of the last 10 minutes"), "{reported}");
    assert!(reported.contains("as root on bastion: systemctl restart etcdops-follow-prod.service"), "{reported}");

    let mut ended = record();
    ended.is_ended = true;
    assert_eq!(report(&ended, 30, &[], 1600), "");
}

#[test]
fn the_record_counts_only_if_its_files_exist() {
    assert!(report(&record(), 25, &[], 1001).contains("is behind"));

    let mut without_base = record();
    without_base.bases = vec!["deleted".to_owned()];
    assert!(report(&without_base, 30, &[], 1001).contains("no usable base"));
}

#[test]
fn an_off_site_copy_lags_only_while_it_lacks_a_revision() {
    let places = [OffSite { to: PLACE.to_owned(), ..OffSite::default() }];
    let lag_with = |revision| {
        let mut record = record();
        let copied =
            CopiedChanges { base: Some("base".to_owned()), revision, confirmed: Some(second(100)), error: None };
        record.copies.insert(PLACE.to_owned(), copied);
        record.confirm(second(1000));
        report(&record, 30, &places, 1000)
    };

    assert_eq!(lag_with(30), "");
    assert!(lag_with(29).starts_with("The changes in s3://b lack the writes of the last 15 minutes."));
    assert!(report(&record(), 30, &places, 1000).starts_with("No changes have been copied"));
}
