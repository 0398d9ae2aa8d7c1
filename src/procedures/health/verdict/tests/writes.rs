//! Whether a write would be accepted, from alarms and sizes.

use super::*;
use crate::observe::alarms::Alarm;

const QUOTA: u64 = 32 << 20;

fn alarm(kind: &str, by: Option<u64>) -> Alarm {
    Alarm { kind: kind.to_owned(), raised_by: by.map(Id) }
}

/// Three members that are well, with databases of this size of which so much is in use.
fn sized(size: u64, in_use: u64) -> Evidence {
    let members = [1, 2, 3].map(|number| MemberState {
        db_size: Some(size),
        db_size_in_use: Some(in_use),
        db_quota: Some(QUOTA),
        revision: Some(299),
        ..row(number)
    });
    evidence(true, members.to_vec())
}

#[test]
fn full_database_is_reported_first_with_a_runnable_hint() {
    let mut full = sized(QUOTA, QUOTA / 4);
    full.alarms = vec![alarm("NOSPACE", Some(2))];
    let health = judge(&full);
    assert_eq!(health.verdict, ClusterVerdict::Degraded);
    assert_eq!(health.state(), "refuses all writes: database full");
    assert_eq!(health.problems().len(), 1, "{}", hints(&health));
    assert_eq!(health.problems()[0].severity, Severity::Critical);
    assert!(health.problems()[0].text.contains("raised by e2"), "{}", hints(&health));
    assert_eq!(health.problems()[0].hint.to_string(), "etcdops defrag --compact");
}

#[test]
fn an_alarm_counts_for_the_cluster_regardless_of_its_member() {
    for by in [None, Some(99), Some(2)] {
        for (kind, reason) in [("NOSPACE", "database full"), ("CORRUPT", "alarm CORRUPT")] {
            let mut alarmed = sized(20_480, 16_384);
            alarmed.alarms = vec![alarm(kind, by)];
            let health = judge(&alarmed);
            assert_eq!(health.verdict, ClusterVerdict::Degraded, "{kind} {by:?}");
            assert_eq!(health.writes.refusal(), Some(reason));
            assert!(!hints(&health).contains("replace-member"), "{}", hints(&health));
        }
    }
}

#[test]
fn an_alarm_that_is_left_over_is_only_taken_back() {
    let mut left = sized(122_880, 100_000);
    left.alarms = vec![alarm("NOSPACE", None)];
    let health = judge(&left);
    assert_eq!(health.problems()[0].code, Code::AlarmStale);
    assert_eq!(health.problems()[0].hint.lines().count(), 1, "{}", hints(&health));
    assert!(health.problems()[0].hint.to_string().ends_with("etcdops alarms disarm"), "{}", hints(&health));
}

#[test]
fn a_database_that_is_nearly_full_is_one_warning_with_numbers() {
    let health = judge(&sized(QUOTA * 9 / 10, QUOTA * 89 / 100));
    assert_eq!((health.verdict, health.problems().len()), (ClusterVerdict::Healthy, 1));
    let message = hints(&health);
    for part in [
        "e1, e2 and e3 is 89% full",
        "28.8 MiB (28.5 MiB in use) of the quota of 32 MiB",
        "etcdops settings set quota-backend-bytes=64MiB",
    ] {
        assert!(message.contains(part), "no `{part}` in {message}");
    }
    let roomy = judge(&sized(QUOTA / 2, QUOTA / 2));
    assert_eq!(roomy.problems(), []);
    assert_eq!(roomy.writes.accepted, None, "no write was tried");
}

#[test]
fn a_database_at_its_quota_refuses_the_next_write_also_before_there_is_an_alarm() {
    let health = judge(&sized(QUOTA, 20_480));
    assert_eq!(health.writes.refusal(), Some("database full"));
    assert_eq!(health.verdict, ClusterVerdict::Degraded);
}

#[test]
fn a_version_that_reports_no_alarms_leaves_it_open() {
    let mut silent = sized(20_480, 16_384);
    for state in &mut silent.observed.members {
        (state.alarms, state.db_quota, state.version) = (None, None, "3.3.25".parse().ok());
    }
    let health = judge(&silent);
    assert_eq!(health.verdict, ClusterVerdict::Healthy);
    assert_eq!(health.writes.accepted, None);
    assert_eq!(health.problems()[0].severity, Severity::Notice, "{}", hints(&health));
    let hint = &health.problems()[0].hint.to_string();
    assert_eq!(hint, "etcdops health --try-write");
}

#[test]
fn without_a_quorum_nothing_is_written() {
    let health = judge(&evidence(false, vec![leaderless(1), refused(2), refused(3)]));
    assert_eq!(health.writes.accepted, Some(false));
    assert_eq!(health.state(), "no-quorum");
}
