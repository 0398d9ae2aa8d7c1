//! The results for the files of a data directory.

use super::*;
use crate::etcd_files::voters::Voters;
use crate::etcd_files::wal::{HardState, MemberChange, Position};
use crate::op::data_dir::{Listing, MemberPaths};
use crate::op::host::script::Fragment;

fn joined(index: u64, member: u64) -> MemberChange {
    MemberChange {
        index,
        kind: 0,
        member,
        context: format!(r#"{{"id":{member},"peerURLs":["http://{member}:2380"]}}"#),
    }
}

/// Three voters; the log calls 8 of 10 entries committed, the database has 9.
fn intact_files() -> DataDirReport {
    let member = |id: u64| format!(r#"{{"id":{id},"peerURLs":["http://{id}:2380"],"name":"etcd-{id}"}}"#);
    DataDirReport {
        database: Some(Summary {
            applied_index: 9,
            revision: 5,
            members: (1..=3).map(member).collect(),
            fully_verified: true,
            ..Summary::default()
        }),
        log: ReplayedLog {
            identity: Some((1, 7)),
            state: HardState { term: 2, vote: 1, commit: 8 },
            last: Some(Position { term: 2, index: 10 }),
            first: Some(1),
            changes: (1..=3).map(|member| joined(member, member)).collect(),
            ..ReplayedLog::default()
        },
        ..DataDirReport::default()
    }
}

fn data_dir_state(judged: &DataDirReport, snap: Option<Snap>) -> DataDirState {
    let dir = MemberDir { paths: MemberPaths::new("/d", None), is_live: false, listing: Listing::default(), snap };
    let mut data_dir = DataDirState { has_data: true, ..DataDirState::default() };
    fill_from_files(&mut data_dir, &dir, judged);
    data_dir
}

#[test]
fn intact_data_dir_reports_last_entry_and_voters() {
    let data_dir = data_dir_state(&intact_files(), None);
    assert!(data_dir.is_intact() && data_dir.database_intact && data_dir.unread_reason.is_none(), "{data_dir:?}");
    assert_eq!((data_dir.role, data_dir.committed(), data_dir.uncommitted()), (MemberRole::Voter, 9, 1));
    assert_eq!(data_dir.voters.len(), 3);
}

/// The damage that the log of etcd shows, if it ends with this panic.
#[expect(clippy::disallowed_methods, reason = "the shell function is under test")]
fn damage_after_panic(message: &str, error: &str) -> Option<String> {
    let log = format!("{{\"level\":\"panic\",\"msg\":\"{message}\",\"error\":\"{error}\"}}\npanic: {message}\n");
    let script = format!("{}\nprintf %s \"$0\" | why_ended", Fragment::ReadDataDir.text());
    let output = std::process::Command::new("sh").args(["-c", &script, &log]).output().unwrap();

    let exit_message = String::from_utf8(output.stdout).ok();
    find_data_rejection(&Listing { changed: Some(1), ended: Some(2), exit_message, ..Listing::default() })
}

#[test]
fn a_panic_on_a_full_disk_is_no_damage() {
    assert_eq!(damage_after_panic("failed to open database", "write db: no space left on device"), None);
    assert_eq!(damage_after_panic("failed to open database", "open db: permission denied"), None);
    assert!(damage_after_panic("failed to open database", "invalid database").unwrap().ends_with("invalid database"));
}

/// Two members were added and have never started; the log does not call the second change committed yet, the database has applied it.
#[test]
fn every_member_that_the_database_has_counts() {
    let mut judged = intact_files();
    judged.log.changes.push(joined(8, 4));
    judged.log.changes.push(joined(9, 5));
    let database = judged.database.as_mut().unwrap();
    for id in [4, 5] {
        database.members.push(format!(r#"{{"id":{id},"peerURLs":["http://{id}:2380"]}}"#));
    }
    assert_eq!(data_dir_state(&judged, None).voters.len(), 5);
}

#[test]
fn a_log_that_ends_before_its_database_is_damaged_but_not_the_database() {
    let mut judged = intact_files();
    judged.log.last = Some(Position { term: 2, index: 6 });
    let data_dir = data_dir_state(&judged, None);
    assert!(!data_dir.is_intact() && data_dir.database_intact, "{data_dir:?}");
    assert!(data_dir.damage[0].contains("the log ends at entry 6, and the database has entries up to 9"));
}

#[test]
fn a_database_behind_the_raft_snapshot_and_one_with_a_bad_page_are_damage() {
    let at = Position { term: 2, index: 9 };
    let snap = Snap {
        at: Position { term: 2, index: 10 },
        members: Voters::default(),
        v2: crate::etcd_files::wal::V2Paths::default(),
    };
    assert_eq!(data_dir_state(&intact_files(), Some(Snap { at, ..snap.clone() })).damage, [""; 0]);
    assert!(data_dir_state(&intact_files(), Some(snap)).damage[0].contains("before the raft snapshot at 10"));
    let judged = DataDirReport {
        database: None,
        database_damage: Some("page 45: calls itself page 7".to_owned()),
        ..intact_files()
    };
    let data_dir = data_dir_state(&judged, None);
    assert_eq!(data_dir.damage, ["database: page 45: calls itself page 7"]);
    assert_eq!((data_dir.database_intact, data_dir.voters.len()), (false, 3), "the log still says who votes");
}

#[test]
fn data_that_etcd_has_refused_is_not_intact() {
    let listing = |reason: &str, changed| Listing {
        exit_message: Some(reason.to_owned()),
        changed: Some(changed),
        ended: Some(100),
        ..Listing::default()
    };
    let panic = "panic: assertion failed: Page expected to be: 45, but self identifies as 7";
    let message = find_data_rejection(&listing(panic, 100)).unwrap();
    assert!(message.contains("Page expected to be: 45"), "{message}");
    let fatal = r#"{"level":"fatal","msg":"discovery failed","error":"wal: crc mismatch"}"#;
    let message = find_data_rejection(&listing(fatal, 100)).unwrap();
    assert!(message.ends_with("discovery failed: wal: crc mismatch"), "{message}");
    assert_eq!(find_data_rejection(&listing(panic, 101)), None, "other data lies there now");
    for of_the_host in [
        "panic: write /var/lib/etcd/x: no space left on device",
        r#"{"level":"fatal","msg":"failed to read WAL, cannot be repaired","error":"file too large"}"#,
        r#"{"level":"fatal","msg":"failed to open WAL","error":"open 0-0.wal: operation not permitted"}"#,
        r#"{"level":"fatal","msg":"discovery failed","error":"listen tcp: bind: address already in use"}"#,
        "panic: detected disallowed v2 WAL for stage --v2-deprecation=write-only",
    ] {
        assert_eq!(find_data_rejection(&listing(of_the_host, 100)), None, "{of_the_host}");
    }
}
