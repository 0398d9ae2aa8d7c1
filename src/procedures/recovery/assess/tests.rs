//! The rules that the menu, the plan and the guards share.

use super::*;
use crate::cluster::host::Host;
use crate::cluster::inventory::ClusterEntry;
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::key_sample::tests::samples_up_to;
use crate::etcd_files::wal::{Position, WalSpan};
use crate::op::data_dir::MemberRole;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const OURS: Option<Id> = Some(Id(9));

fn cluster() -> ClusterConfig {
    ClusterConfig { hosts: HOSTS.map(Host::named).to_vec(), ..ClusterEntry::empty("c").config }
}

/// The intact data directory of one of three voters, with this revision stored in its database.
fn voter_data(number: u64, revision: u64) -> DataDirState {
    DataDirState {
        has_data: true,
        has_unit: true,
        database_intact: true,
        member: Some(Id(number)),
        cluster: OURS,
        commit: 50,
        consistent_index: 50,
        last_index: 50,
        last_term: 2,
        term_starts: vec![Position { term: 2, index: 1 }],
        revision,
        role: MemberRole::Voter,
        voters: (1..=3).map(Id).collect(),
        ..DataDirState::default()
    }
}

fn assess<'a>(cluster: &'a ClusterConfig, data_dirs: &'a [DataDirState], history: History) -> Assessment<'a> {
    Assessment::new(cluster, HOSTS.into_iter().zip(data_dirs.iter().map(Ok)), history)
}

fn history_at(revision: u64) -> History {
    History::of(&LastKnownState { cluster_id: OURS, revision, ..LastKnownState::default() })
}

#[test]
fn ties_are_ranked_in_inventory_order() {
    let (cluster, first, second) = (cluster(), voter_data(1, 5), voter_data(2, 5));
    let read = [("etcd-1", Ok(&first)), ("etcd-2", Ok(&second))];
    for order in [[read[0], read[1]], [read[1], read[0]]] {
        let assessment = Assessment::new(&cluster, order, History::default());
        assert_eq!(assessment.survivor().map(|(host, _)| host), Some("etcd-1"));
    }
}

/// etcd reports revision 1 for a database that stores revision 0.
#[test]
fn a_cluster_that_never_had_a_key_is_started_and_loses_nothing() {
    let (cluster, data_dirs) = (cluster(), [1, 2, 3].map(|number| voter_data(number, 0)));
    let assessment = assess(&cluster, &data_dirs, history_at(1));
    let start = assessment.start();
    assert_eq!(start.outcome, Ok(StartedQuorum { hosts: to_strings(&HOSTS), voters: 3 }));
    assert!(start.loss.is_nothing());
    assert!(assessment.survivor_loss(&data_dirs[0]).is_nothing());
    assert!(assessment.restore_loss(&data_dirs[0]).is_nothing());
}

#[test]
fn a_first_key_that_is_only_in_the_log_counts() {
    let killed = |number| DataDirState { consistent_index: 49, unapplied: 1, ..voter_data(number, 0) };
    let (cluster, data_dirs) = (cluster(), [1, 2, 3].map(killed));
    let assessment = assess(&cluster, &data_dirs, history_at(2));
    assert!(assessment.start().outcome.is_ok());
    assert!(assessment.survivor_loss(&data_dirs[0]).is_nothing());
    let rolled_back = StartObstacle::RolledBack { seen: 3, reached: 2, voters: to_strings(&HOSTS) };
    assert_eq!(assess(&cluster, &data_dirs, history_at(3)).start().outcome, Err(rolled_back));
}

#[test]
fn equal_databases_are_no_evidence_if_a_quorum_has_lost_its_wal() {
    let with_corrupt_wals = |count: u64| {
        [1, 2, 3].map(|number| {
            let mut data_dir = DataDirState { samples: samples_up_to(30), ..voter_data(number, 30) };
            if number > 3 - count {
                data_dir.damage.push("log: crc mismatch".to_owned());
            }
            data_dir
        })
    };
    let cluster = cluster();

    let data_dirs = with_corrupt_wals(1);
    assert!(assess(&cluster, &data_dirs, history_at(30)).restore_loss(&data_dirs[0]).is_nothing());

    let data_dirs = with_corrupt_wals(2);
    let assessment = assess(&cluster, &data_dirs, history_at(30));
    let expected = [OtherLoss::InUnreadableWals(to_strings(&HOSTS[1..]))];
    assert_eq!(assessment.restore_loss(&data_dirs[0]).other, expected);
    assert_eq!(assessment.survivor_loss(&data_dirs[0]).other, expected);
}

#[test]
fn entries_between_a_database_and_its_wal_count_as_lost() {
    let cluster = cluster();
    let lost_entries = |wal_begins_after| {
        let data_dirs = [DataDirState {
            voters: vec![Id(1)],
            last_index: 80,
            commit: 80,
            damage: vec!["the database ends at entry 50, before the raft snapshot at 80".to_owned()],
            wal_span: Some(WalSpan { after: wal_begins_after, writes: Vec::new() }),
            ..voter_data(1, 30)
        }];
        assess(&cluster, &data_dirs, History::default()).restore_loss(&data_dirs[0]).entries
    };
    assert_eq!([50, 51, 79].map(lost_entries), [0, 1, 29]);
}

#[test]
fn blank_data_dirs_are_not_started_if_any_source_shows_keys() {
    let (cluster, data_dirs) = (cluster(), [1, 2, 3].map(|number| voter_data(number, 0)));
    let backup =
        |standing| history_at(1).with_backups([BackupRevision { cluster: OURS, revision: 40, standing, base: None }]);
    for history in [history_at(40), backup(BackupStanding::Current), History::summarized(None, 40)] {
        let start = assess(&cluster, &data_dirs, history).start();
        assert_eq!(start.running, [""; 0]);
        let Err(StartObstacle::TooFew { shortfall, .. }) = start.outcome else { panic!("{start:?}") };
        assert_eq!(shortfall, Shortfall::NoData { blank: to_strings(&HOSTS) });
    }
    let accepted = assess(&cluster, &data_dirs, backup(BackupStanding::Earlier));
    assert!(accepted.start().outcome.is_ok());
}

#[test]
fn the_revision_of_a_host_that_a_restore_left_out_counts_only_for_its_own_cluster() {
    let former = Some(Id(8));
    let left_out =
        |fenced| [voter_data(1, 41), voter_data(2, 41), DataDirState { cluster: former, fenced, ..voter_data(7, 500) }];
    let (cluster, data_dirs) = (cluster(), left_out(true));
    let assessment = assess(&cluster, &data_dirs, history_at(41));
    assert_eq!(assessment.survivor().map(|(host, _)| host), Some("etcd-1"));
    assert_eq!(assessment.survivor_loss(&data_dirs[0]).revisions, 0);
    let backup = BackupRevision { cluster: former, revision: 450, standing: BackupStanding::Other, base: None };
    assert_eq!(assessment.revisions_lost_by(backup).count, 50);

    // Without a fence the other cluster may be the newer one.
    let data_dirs = left_out(false);
    assert_eq!(assess(&cluster, &data_dirs, history_at(41)).survivor_loss(&data_dirs[0]).revisions, 459);
}

#[test]
fn a_loss_of_unknown_size_is_not_nothing() {
    let unverified = Loss { other: vec![OtherLoss::UnverifiedPages], ..Loss::default() };
    assert!(!unverified.is_nothing());
    assert_eq!(Loss::default().to_string(), "nothing");
    assert!(unverified.summary().contains("not verified"));
    assert!(Loss::default().size() < unverified.size());
    assert!(unverified.size() < Loss { revisions: 1, ..Loss::default() }.size());
}

#[test]
fn after_a_shutdown_the_furthest_database_has_every_acknowledged_write() {
    let cluster = cluster();
    let complete = |data_dirs: &[DataDirState], shut_down: &[&str]| {
        let assessment = assess(&cluster, data_dirs, History::default());
        assessment.database_after_shutdown(&to_strings(shut_down)).map(|(host, _)| host.to_owned())
    };
    // etcd-1 has the longest WAL, but etcd-2 has applied more of it.
    let mut data_dirs = [
        DataDirState { commit: 52, last_index: 54, unapplied: 4, ..voter_data(1, 5) },
        DataDirState { commit: 52, consistent_index: 52, last_index: 53, unapplied: 1, ..voter_data(2, 7) },
        voter_data(3, 5),
    ];
    assert_eq!(complete(&data_dirs, &HOSTS).as_deref(), Some("etcd-2"));
    assert_eq!(complete(&data_dirs, &HOSTS[..2]).as_deref(), Some("etcd-2"), "etcd-3 crashed long ago");
    assert_eq!(complete(&data_dirs, &HOSTS[1..]), None, "etcd-1 may have acknowledged more before it crashed");
    assert_eq!(complete(&data_dirs[..2], &HOSTS), None, "etcd-3 was not read");
    assert_eq!(complete(&data_dirs, &[]), None);
    data_dirs[2].running = true;
    assert_eq!(complete(&data_dirs, &HOSTS), None);
}

/// A member without a database, whose WAL has the entries after `after` up to 50. Each one from 11 on is a write.
fn only_wal(after: u64) -> DataDirState {
    DataDirState {
        damage: vec!["the database is missing".to_owned()],
        database_intact: false,
        consistent_index: 0,
        wal_span: Some(crate::etcd_files::wal::WalSpan { after, writes: vec![(11, 50)] }),
        ..voter_data(1, 0)
    }
}

#[test]
fn a_wal_counts_only_with_a_database_of_its_history_that_it_reaches() {
    let older = DataDirState { commit: 30, consistent_index: 30, last_index: 30, ..voter_data(2, 21) };
    let cluster = cluster();
    for (case, after, other, revision, source) in [
        ("reached", 30, older.clone(), Some(41), Some("etcd-1")),
        ("gap", 31, older.clone(), None, Some("etcd-2")),
        ("other cluster", 30, DataDirState { cluster: Some(Id(8)), ..older.clone() }, None, Some("etcd-2")),
        ("forced", 30, DataDirState { removed: vec![Id(1)], ..older }, None, Some("etcd-2")),
        ("bootstrap", 0, DataDirState::default(), Some(41), Some("etcd-1")),
        ("restored", 3, DataDirState::default(), None, None),
        (
            "no gain",
            0,
            DataDirState { consistent_index: 51, last_index: 51, ..voter_data(2, 35) },
            Some(35),
            Some("etcd-2"),
        ),
    ] {
        let data_dirs = [only_wal(after), other];
        let assessment = assess(&cluster, &data_dirs, history_at(41));
        assert_eq!(assessment.restorable_revision(&data_dirs[0]), revision, "{case}");
        assert_eq!(assessment.restore_loss(&data_dirs[0]).revisions, 41 - revision.unwrap_or(0), "{case}");
        assert_eq!(assessment.data_dir_to_restore().map(|(host, _)| host), source, "{case}");
    }
}
