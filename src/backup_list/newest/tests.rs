use super::*;
use crate::backup_list::Lineage;
use crate::backup_list::samples::sample;
use crate::cluster::inventory::ClusterEntry;
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::{AcceptedState, LastKnownState};
use crate::etcd_files::{Agreement, ForcedIds, Form};

#[test]
fn the_newest_verified_backup_of_the_cluster_is_found() {
    let at = |second| Timestamp::from_second(second).unwrap();
    let mut other = sample("other", at(9));
    other.manifest.source.cluster_id = Some(Id(0x2b));
    let mut damaged = sample("damaged", at(8));
    damaged.manifest.damage = Some("page 3: …".to_owned());
    let mut cold = sample("cold", at(10));
    cold.manifest.form = Form::DataDir;
    let own = sample("own", at(7));
    let backup_list = BackupList { backups: vec![cold, other, damaged, own], broken: Vec::new() };
    let found = |id| backup_list.newest_verified(id, at(10)).map(|backup| backup.manifest.name.as_str());
    assert_eq!(found(Some(Id(0x1a))), Some("own"));
    assert_eq!(found(None), Some("other"));
    assert_eq!(found(Some(Id(0x3c))), None);
}

#[test]
fn a_copy_with_authentication_disabled_is_never_the_default() {
    let now = Timestamp::from_second(9).unwrap();
    let mut copy = sample("b-no-auth", now);
    let extracted = copy.manifest.extracted.get_or_insert_default();
    (extracted.from, extracted.auth_disabled) = ("b".to_owned(), true);
    let backup_list = BackupList { backups: vec![copy], ..BackupList::default() };
    assert_eq!(backup_list.newest_of_any_form(None, now), None);
    assert_eq!(backup_list.find_copy_without_auth("b"), backup_list.backups.first());
}

#[test]
fn history_snapshots_and_earlier_revisions_are_never_the_default() {
    let at = |second| Timestamp::from_second(second).unwrap();
    let (mut history, mut rewound) = (sample("history", at(9)), sample("b-rev-7", at(8)));
    (history.manifest.how, history.manifest.content.revision) = (crate::etcd_files::BackupMethod::History, 99);
    let extracted = rewound.manifest.extracted.get_or_insert_default();
    extracted.from = "b".to_owned();
    extracted.rewound = Some(crate::etcd_files::manifest::Rewound { revision: 7, source_revision: 9 });
    let mut backup_list = BackupList { backups: vec![history, rewound, sample("b", at(8))], ..BackupList::default() };
    assert_eq!(
        [backup_list.newest_verified(None, at(10)), backup_list.find_highest_revision_before(None, at(10))],
        [backup_list.find("b"); 2]
    );
    backup_list.backups.pop();
    assert_eq!([backup_list.newest_of_any_form(None, at(10)), backup_list.find_extracted_from("b")], [None; 2]);
}

#[test]
fn a_backup_without_cluster_id_is_the_last_choice() {
    let at = |second| Timestamp::from_second(second).unwrap();
    let mut foreign = sample("foreign", at(9));
    foreign.manifest.source.cluster_id = None;
    let own = sample("own", at(7));
    let mut backup_list = BackupList { backups: vec![foreign, own], broken: Vec::new() };
    let found = |backup_list: &BackupList, id| {
        backup_list.newest_verified(id, at(10)).map(|backup| backup.manifest.name.clone())
    };
    assert_eq!(found(&backup_list, Some(Id(0x1a))).as_deref(), Some("own"));
    assert_eq!(found(&backup_list, None).as_deref(), Some("own"));
    assert_eq!(found(&backup_list, Some(Id(0x2b))).as_deref(), Some("foreign"));
    backup_list.backups.pop();
    assert_eq!(found(&backup_list, Some(Id(0x1a))).as_deref(), Some("foreign"));
}

/// The data disk was not mounted, and etcd bootstrapped its cluster again, with the same ID.
#[test]
fn the_backup_from_before_a_second_bootstrap_is_found() {
    let at = |second| Timestamp::from_second(second).unwrap();
    let reaching = |name: &str, second: i64, revision: u64| {
        let mut backup = sample(name, at(second));
        backup.manifest.content.revision = revision;
        backup
    };
    let mut foreign = reaching("foreign", 5, 900);
    foreign.manifest.source.cluster_id = Some(Id(0x2b));
    let backups = vec![reaching("empty", 9, 1), foreign, reaching("full", 4, 500), reaching("older", 3, 500)];
    let backup_list = BackupList { backups, broken: Vec::new() };
    let found = |time| {
        backup_list.find_highest_revision_before(Some(Id(0x1a)), at(time)).map(|backup| backup.manifest.name.as_str())
    };
    assert_eq!(found(10), Some("full"));
    assert_eq!(found(4), Some("older"));
    assert_eq!(found(3), None);
}

/// A clock was a year ahead when it was taken: it is not the newest for a year.
#[test]
fn a_backup_from_the_future_is_the_last_choice() {
    let at = |minute: i64| Timestamp::from_second(minute * 60).unwrap();
    let mut backup_list = BackupList {
        backups: vec![sample("ahead", at(525_600)), sample("askew", at(9)), sample("old", at(1))],
        broken: Vec::new(),
    };
    let found = |backup_list: &BackupList| {
        let found = backup_list.newest_verified(None, at(0)).unwrap();
        (found.manifest.name.clone(), found.manifest.format_age(at(0)))
    };
    assert_eq!(found(&backup_list).0, "askew", "the clocks of two machines differ a little");
    backup_list.backups.truncate(1);
    assert_eq!(found(&backup_list), ("ahead".to_owned(), "an unknown time".to_owned()));
    backup_list.backups.push(sample("old", at(1)));
    for backup in &mut backup_list.backups {
        backup.manifest.salvaged = Some(Box::default());
    }
    assert_eq!(found(&backup_list).0, "old", "they all have holes");
}

fn hour(hour: i64) -> Timestamp {
    Timestamp::from_second(hour * 3600).unwrap()
}

fn snapshot(name: &str, taken: i64, revision: u64) -> StoredBackup {
    let mut backup = sample(name, hour(taken));
    (backup.manifest.content.revision, backup.manifest.content.compacted) = (revision, None);
    backup
}

/// An offline backup of etcd 3.3 or 3.4, which includes the output of `etcdctl backup`.
fn offline(taken: i64, revision: u64, v2_data: bool) -> StoredBackup {
    let mut backup = snapshot("offline", taken, revision);
    (backup.manifest.form, backup.manifest.v2_data) = (Form::V2Backup, v2_data);
    backup.manifest.forced = Some(ForcedIds { member_id: Id(1), cluster_id: Id(2) });
    backup
}

fn seen_at(revision: u64) -> LastKnownState {
    LastKnownState { cluster_id: Some(Id(0x1a)), revision, ..LastKnownState::default() }
}

fn select_default(backups: &[StoredBackup], known: &LastKnownState, now: i64) -> String {
    let store = BackupList { backups: backups.to_vec(), broken: Vec::new() };
    let lineage = Lineage::of(&store, &ClusterEntry::empty("c").config, known);
    store.default_for_restore(&lineage, hour(now)).unwrap().manifest.name.clone()
}

#[test]
fn an_offline_backup_is_judged_by_its_content() {
    for v2_data in [false, true] {
        let backup = offline(9, 10, v2_data);
        assert_eq!((backup.manifest.is_v2_backup(), backup.manifest.is_cold()), (v2_data, !v2_data));
        assert_eq!(select_default(&[backup, snapshot("live", 8, 3)], &seen_at(10), 20), "offline");
    }

    let extracted_first = [snapshot("offline-db", 9, 10), offline(9, 10, true)];
    assert_eq!(select_default(&extracted_first, &seen_at(10), 20), "offline");
}

#[test]
fn a_backup_from_a_slow_clock_is_the_newest_if_it_recorded_the_order() {
    let mut slow = snapshot("slow", 2, 140);
    slow.manifest.taken_after = vec![hour(9)];
    let backups = [snapshot("before", 9, 9), slow, snapshot("first", 1, 5)];
    assert_eq!(select_default(&backups, &seen_at(0), 20), "slow");

    let store = BackupList { backups: backups.into(), broken: Vec::new() };
    assert_eq!(store.last_taken(), store.find("slow"));
    assert_eq!(store.newest_for_monitoring(None, hour(20)), store.find("before"));
    assert!(store.group_newer_by_skip_reason(&store.backups[1].manifest, None, hour(20)).is_empty());
}

#[test]
fn a_higher_revision_counts_only_if_the_cluster_was_seen_there() {
    let backups = [snapshot("later", 9, 9), snapshot("further", 2, 140)];
    assert_eq!(select_default(&backups, &seen_at(140), 20), "further");
    assert_eq!(select_default(&backups, &seen_at(20), 20), "later", "the cluster may have been rolled back");

    let accepted = Some(AcceptedState { cluster_id: Id(0x1a), at: hour(5), revision: 3 });
    assert_eq!(select_default(&backups, &LastKnownState { accepted, ..seen_at(500) }, 20), "later");
}

#[test]
fn a_slow_clock_during_the_restore_hides_no_backup() {
    let mut backups = [snapshot("last", 9, 140), snapshot("first", 1, 9)];
    assert_eq!(select_default(&backups, &seen_at(0), 2), "last");

    // Instead, the clock was fast during `last`, and the cluster was rolled back before `first`.
    backups[1].manifest.taken_after = vec![hour(9)];
    for now in [2, 20] {
        assert_eq!(select_default(&backups, &seen_at(9), now), "first");
    }
}

fn at_index(mut backup: StoredBackup, index: u64) -> StoredBackup {
    backup.manifest.content.applied_index = index;
    let member =
        Member { id: Id(1), name: "a".to_owned(), peer_urls: Vec::new(), client_urls: Vec::new(), learner: false };
    backup.manifest.content.members = vec![member];
    backup
}

fn without_quorum(name: &str, taken: i64, revision: u64, index: u64) -> StoredBackup {
    let mut backup = at_index(snapshot(name, taken, revision), index);
    backup.manifest.source.agreement = Some(Agreement::Unknown);
    backup.manifest.source.possibly_behind = true;
    backup
}

#[test]
fn a_backup_without_quorum_wins_only_if_it_continues_the_next_best() {
    let good = at_index(snapshot("good", 5, 10), 20);
    let choose = |backup: StoredBackup| select_default(&[backup, good.clone()], &seen_at(0), 20);
    assert_eq!(choose(without_quorum("survivor", 9, 19, 29)), "survivor");

    let mut forked = without_quorum("forked", 9, 19, 29);
    forked.manifest.source.diverges_from = Some("good".to_owned());
    let mut corrupt = without_quorum("corrupt", 9, 19, 29);
    corrupt.manifest.content.alarms = vec!["CORRUPT".to_owned()];
    let lagging = without_quorum("lagging", 9, 8, 18);
    let restored_by_hand = without_quorum("restored", 9, 19, 22);
    let before_rollback = without_quorum("before", 2, 19, 29);
    for loser in [forked, corrupt, lagging, restored_by_hand, before_rollback] {
        assert_eq!(choose(loser), "good");
    }
}

#[test]
fn of_two_survivors_the_further_one_wins_unless_its_writes_were_abandoned() {
    let backups = [
        without_quorum("later", 9, 12, 22),
        without_quorum("further", 8, 19, 29),
        at_index(snapshot("good", 5, 10), 20),
    ];
    assert_eq!(select_default(&backups, &seen_at(0), 20), "further");

    let accepted = Some(AcceptedState { cluster_id: Id(0x1a), at: hour(9), revision: 12 });
    assert_eq!(select_default(&backups, &LastKnownState { accepted, ..seen_at(0) }, 20), "later");
}

#[test]
fn a_survivor_continues_the_backup_that_its_cluster_was_restored_from() {
    let mut restored = snapshot("restored", 5, 10);
    restored.manifest.source.cluster_id = Some(Id(0x2b));
    restored.manifest.restored_as = vec![Id(0x1a)];
    assert_eq!(select_default(&[without_quorum("survivor", 9, 12, 7), restored], &seen_at(0), 20), "survivor");
}

#[test]
fn a_file_of_another_tool_wins_if_it_has_the_same_members_and_later_data() {
    let own = at_index(snapshot("own", 5, 10), 20);
    let mut imported = at_index(snapshot("imported", 9, 19), 29);
    imported.manifest.source.cluster_id = None;
    assert_eq!(select_default(&[imported.clone(), own.clone()], &seen_at(0), 20), "imported");

    imported.manifest.content.members[0].id = Id(77);
    assert_eq!(select_default(&[imported, own], &seen_at(0), 20), "own");
}
