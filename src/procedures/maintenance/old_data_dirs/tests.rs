//! Tests which old data directories are deleted.

use jiff::Timestamp;

use super::*;
use crate::backup_list::StoredBackup;
use crate::backup_list::samples::sample;
use crate::cluster::member::Id;
use crate::cluster::observed::MemberState;
use crate::etcd_files::wal::Position;
use crate::etcd_files::{BackupContent, BackupSource, Extracted, Form, Manifest};
use crate::observe::sample::member;

const OLD: Id = Id(0xa);
const NEW: Id = Id(0xb);

/// Of a member that was stopped before its database had the last entry.
fn old_data_dir(path: &str, cluster: Id, index: u64) -> OldDataDir {
    let held = DataDirState {
        has_data: true,
        member: Some(Id(1)),
        cluster: Some(cluster),
        last_term: 2,
        last_index: index,
        consistent_index: index - 1,
        revision: index - 1,
        voters: vec![Id(1), Id(2), Id(3)],
        ..DataDirState::default()
    };
    OldDataDir { path: path.to_owned(), size: 1 << 30, modified: 100, contents: Some(held), ..OldDataDir::default() }
}

fn with(mut data_dir: OldDataDir, change: impl FnOnce(&mut DataDirState)) -> OldDataDir {
    change(data_dir.contents.as_mut().unwrap());
    data_dir
}

fn on(host: &str, entries: Vec<OldDataDir>) -> OldDataOnHost {
    (host.to_owned(), Ok(OldDataDirList { entries }))
}

/// Three healthy members at this index.
fn serving(cluster: Id, index: u64) -> Observed {
    members([1, 2, 3], cluster, index)
}

fn members(ids: [u64; 3], cluster: Id, index: u64) -> Observed {
    let healthy = |id| MemberState {
        member: Some(member(id)),
        standing: MemberHealth::Healthy,
        raft_term: Some(2),
        raft_applied_index: Some(index),
        revision: Some(index),
        ..MemberState::default()
    };
    Observed {
        cluster_id: Some(cluster),
        quorum_verified: true,
        members: ids.map(healthy).into(),
        ..Observed::default()
    }
}

/// A verified backup whose database has all entries up to this index.
fn backup(cluster: Id, index: u64) -> Manifest {
    let mut manifest = sample("b", Timestamp::from_second(200).unwrap()).manifest;
    manifest.source = BackupSource { cluster_id: Some(cluster), member_id: Some(Id(1)), ..BackupSource::default() };
    let members = [1, 2, 3].map(member).into();
    manifest.content = BackupContent { applied_index: index, revision: index, members, ..BackupContent::default() };
    manifest
}

/// A backup of the whole data directory, whose log goes further than its database.
fn cold(cluster: Id, applied: u64, last: u64) -> Manifest {
    let mut manifest = Manifest { form: Form::DataDir, ..backup(cluster, applied) };
    manifest.content.log_end = Some(Position { term: 2, index: last });
    manifest
}

fn backup_list(manifest: Manifest) -> BackupList {
    BackupList { backups: vec![StoredBackup::new(manifest, String::new())], broken: Vec::new() }
}

fn removable_paths(found: &[OldDataOnHost], observed: &Observed, backup_list: &BackupList) -> Vec<String> {
    let fates = decide(found, Covers::new(observed, backup_list), observed, backup_list);
    fates.into_iter().filter(|fate| fate.is_removable).map(|fate| fate.data_dir.path).collect()
}

#[test]
fn newest_uncovered_data_dir_is_kept() {
    let found = [
        on("etcd-1", vec![old_data_dir("/a.old", OLD, 50)]),
        on("etcd-2", vec![old_data_dir("/b.old", OLD, 60), old_data_dir("/c.old", NEW, 60)]),
        on("etcd-3", vec![old_data_dir("/d.old", OLD, 60)]),
    ];
    let none = BackupList::default();
    // The cluster was restored: it has another ID, and less than the old data.
    assert_eq!(removable_paths(&found, &serving(NEW, 70), &none), ["/a.old", "/c.old", "/d.old"]);
    assert_eq!(removable_paths(&found, &serving(NEW, 59), &none), ["/a.old", "/d.old"]);
    let mut without_quorum = serving(NEW, 70);
    without_quorum.quorum_verified = false;
    assert_eq!(removable_paths(&found, &without_quorum, &none), ["/a.old", "/d.old"]);

    assert_eq!(removable_paths(&found, &serving(NEW, 70), &backup_list(backup(OLD, 60))).len(), 4);
    let damaged = Manifest { damage: Some("page 3".to_owned()), ..backup(OLD, 60) };
    assert_eq!(removable_paths(&found, &serving(NEW, 70), &backup_list(damaged)).len(), 3);
}

/// This holds even if the backup claims to have every key.
#[test]
fn salvaged_and_derived_backups_do_not_cover_intact_data() {
    let found = [on("etcd-1", vec![old_data_dir("/a.old", OLD, 50)])];
    let going_with = |manifest: Manifest| removable_paths(&found, &serving(NEW, 70), &backup_list(manifest));
    assert_eq!(going_with(backup(OLD, 60)), ["/a.old"]);
    assert_eq!(going_with(Manifest { salvaged: Some(Box::default()), ..backup(OLD, 60) }), [""; 0]);
    let extracted = Extracted { from: "a".to_owned(), logical: true, ..Extracted::default() };
    assert_eq!(going_with(Manifest { extracted: Some(extracted), ..backup(OLD, 60) }), [""; 0]);
}

/// A host that was declared dead is switched on later, and etcd touches its files.
#[test]
fn after_a_forced_start_members_and_backups_do_not_cover_what_was_there_before() {
    let before = OldDataDir { modified: 5000, ..old_data_dir("/before.old", OLD, 50) };
    let since = with(old_data_dir("/since.old", OLD, 60), |held| held.voters = vec![Id(1), Id(12), Id(13)]);
    let found = [on("etcd-2", vec![before, since])];
    let forced = members([1, 12, 13], OLD, 900);
    let mut later = Manifest { taken: Timestamp::MAX, ..backup(OLD, 900) };
    later.content.members = [1, 12, 13].map(member).into();
    assert_eq!(removable_paths(&found, &forced, &BackupList::default()), ["/since.old"]);
    assert_eq!(removable_paths(&found, &forced, &backup_list(later)), ["/since.old"]);
    let earlier = Manifest { taken: Timestamp::MAX, ..backup(OLD, 55) };
    assert_eq!(removable_paths(&found, &forced, &backup_list(earlier)).len(), 2, "taken when the old members served");
}

#[test]
fn data_of_successively_replaced_members_is_removed() {
    let second = with(old_data_dir("/b.old", OLD, 60), |held| held.voters = vec![Id(1), Id(12), Id(3)]);
    let found = [on("etcd-2", vec![old_data_dir("/a.old", OLD, 50)]), on("etcd-3", vec![second])];
    let now = members([1, 12, 13], OLD, 900);
    assert_eq!(removable_paths(&found, &now, &BackupList::default()), ["/a.old", "/b.old"]);
    assert_eq!(removable_paths(&found[..1], &now, &BackupList::default()), [""; 0], "a forced start looks the same");
}

/// A leader that was cut off kept writing, and the others have elected another one.
#[test]
fn entries_that_were_never_committed_do_not_cover_later_ones() {
    let cut_off = old_data_dir("/a.old", OLD, 60);
    let elected = with(old_data_dir("/b.old", OLD, 58), |held| held.last_term = 3);
    let found = [on("etcd-1", vec![cut_off]), on("etcd-2", vec![elected])];
    assert_eq!(removable_paths(&found, &serving(NEW, 900), &BackupList::default()), [""; 0]);
}

/// The same settings give the same IDs.
#[test]
fn a_cluster_that_began_again_does_not_cover_the_old_data() {
    let found = [on("etcd-1", vec![old_data_dir("/a.old", OLD, 50)])];
    let mut restored = serving(OLD, 60);
    for state in &mut restored.members {
        state.revision = Some(400);
    }
    assert_eq!(
        removable_paths(&found, &restored, &BackupList::default()),
        [""; 0],
        "its log is too short for its revision"
    );
    let elected_often = [on("etcd-1", vec![with(old_data_dir("/a.old", OLD, 50), |held| held.last_term = 7)])];
    assert_eq!(
        removable_paths(&elected_often, &serving(OLD, 60), &BackupList::default()),
        [""; 0],
        "its term is lower"
    );
    // The reverse: the directory received writes, and then the cluster was restored from an earlier backup.
    let written_since = [on("etcd-1", vec![OldDataDir { modified: 300, ..old_data_dir("/a.old", OLD, 50) }])];
    assert_eq!(removable_paths(&written_since, &serving(NEW, 900), &backup_list(backup(OLD, 900))), [""; 0]);
}

/// It has what was written after etcd had begun again without its data.
#[test]
fn data_that_was_replaced_by_older_data_stays() {
    let replaced = |path| OldDataDir { is_superseded: true, run: Some("r".to_owned()), ..old_data_dir(path, OLD, 50) };
    let found = [
        on("etcd-1", vec![replaced("/a.old")]),
        on("etcd-2", vec![replaced("/b.old"), old_data_dir("/c.old", OLD, 40)]),
    ];
    assert_eq!(removable_paths(&found, &serving(OLD, 900), &BackupList::default()), ["/b.old", "/c.old"]);
    assert_eq!(
        removable_paths(&found, &serving(NEW, 900), &BackupList::default()),
        ["/b.old"],
        "it does not cover other data either"
    );
    assert_eq!(removable_paths(&found, &serving(OLD, 900), &backup_list(cold(OLD, 49, 50))).len(), 3);
}

#[test]
fn offline_backup_covers_its_entire_wal() {
    let found = [on("etcd-1", vec![old_data_dir("/a.old", OLD, 50)])];
    let going_with = |manifest| removable_paths(&found, &serving(NEW, 900), &backup_list(manifest));
    assert_eq!(going_with(cold(OLD, 40, 50)), ["/a.old"]);
    assert_eq!(going_with(cold(OLD, 40, 49)), [""; 0]);
    assert_eq!(going_with(backup(OLD, 40)), [""; 0]);
}

/// For a single-member cluster, nothing else shows that the old data is redundant.
#[test]
fn old_data_in_the_backup_store_is_removed() {
    let alone = with(old_data_dir("/a.old", OLD, 50), |held| held.voters = vec![Id(1)]);
    let found = [on("etcd-1", vec![OldDataDir { modified: 5000, ..alone }])];
    assert_eq!(removable_paths(&found, &serving(OLD, 900), &BackupList::default()), [""; 0]);
    assert_eq!(removable_paths(&found, &serving(OLD, 900), &backup_list(cold(OLD, 49, 50))), ["/a.old"]);
}

#[test]
fn data_dir_without_keys_is_removed() {
    let blank = with(old_data_dir("/a.old", OLD, 50), |held| {
        held.revision = 1;
        held.database_intact = true;
    });
    assert_eq!(removable_paths(&[on("etcd-1", vec![blank])], &serving(NEW, 900), &BackupList::default()), ["/a.old"]);
}

#[test]
fn binaries_and_broken_uploads_are_removed_after_their_run() {
    let sent = OldDataDir { is_binary: true, contents: None, ..old_data_dir("/r/files/etcd-3.5.35", OLD, 1) };
    let replaced = OldDataDir { path: "/r/programs-before-3.5.35".to_owned(), ..sent.clone() };
    let busy = OldDataDir { path: "/busy/files/etcd-3.5.35".to_owned(), in_use: true, ..sent.clone() };
    let data =
        OldDataDir { path: "/r/files/b.db".to_owned(), backup: Some("0".to_owned()), is_binary: false, ..sent.clone() };
    let part = OldDataDir { path: "/r/files/b.db.etcdops-part".to_owned(), ..data.clone() };
    let found = [on("etcd-1", vec![sent, replaced, busy, data, part])];
    let mut observed = serving(OLD, 50);
    let gone = ["/r/files/b.db.etcdops-part", "/r/files/etcd-3.5.35"];
    assert_eq!(removable_paths(&found, &observed, &BackupList::default()), gone, "etcd may need the replaced ones");
    observed.members[0].host = Some("etcd-1".to_owned());
    let all = removable_paths(&found, &observed, &BackupList::default());
    assert_eq!(all, [gone[0], gone[1], "/r/programs-before-3.5.35"]);
}

#[test]
fn what_is_in_use_or_cannot_be_read_stays_and_a_log_goes_with_its_data() {
    let mut used = old_data_dir("/a.old", OLD, 50);
    used.in_use = true;
    let mut torn = old_data_dir("/b.old", OLD, 50);
    torn.contents.as_mut().unwrap().damage.push("torn".to_owned());
    let log = OldDataDir { contents: None, ..old_data_dir("/wal.etcdops-1.old", OLD, 1) };
    let lone = OldDataDir { path: "/wal.etcdops-2.old".to_owned(), ..log.clone() };
    let unfinished = OldDataDir { path: "/srv/.etcdops-x".to_owned(), ..log.clone() };
    let data_dirs = vec![used, torn, log, lone, unfinished, old_data_dir("/data.etcdops-1.old", OLD, 50)];
    let found = [on("etcd-1", data_dirs)];
    let going = removable_paths(&found, &serving(OLD, 50), &BackupList::default());
    assert_eq!(going, ["/data.etcdops-1.old", "/srv/.etcdops-x", "/wal.etcdops-1.old"]);
}

#[test]
fn raft_positions_alone_do_not_allow_a_deletion_without_a_backup() {
    let decide_one = |data_dir, store: &BackupList| {
        let observed = serving(OLD, 9000);
        let decision =
            decide(&[on("etcd-1", vec![data_dir])], Covers::new(&observed, store), &observed, store).remove(0);
        (decision.is_removable, decision.needs_backup)
    };
    let old = old_data_dir("/a.old", OLD, 50);

    assert_eq!(decide_one(old.clone(), &BackupList::default()), (true, true));
    assert_eq!(decide_one(old.clone(), &backup_list(backup(OLD, 49))), (true, false));
    assert_eq!(decide_one(with(old, |held| held.v2_data = true), &BackupList::default()), (false, false));
}

#[test]
fn kept_data_moves_with_its_wal_unless_a_run_needs_it() {
    let torn = with(old_data_dir("/data.etcdops-1.old", OLD, 50), |held| held.damage.push("torn".to_owned()));
    let wal = OldDataDir { contents: None, ..old_data_dir("/wal.etcdops-1.old", OLD, 1) };
    let unfinished = OldDataDir { in_use: true, ..old_data_dir("/data.etcdops-2.old", OLD, 50) };
    let needed = OldDataDir { is_needed: true, path: "/data.etcdops-2.new".to_owned(), ..unfinished.clone() };
    let empty = OldDataDir { is_empty: true, path: "/data.etcdops-3.old".to_owned(), ..wal.clone() };
    let found = [on("etcd-1", vec![torn, wal, unfinished, needed, empty])];
    let (observed, store) = (serving(NEW, 70), BackupList::default());
    assert_eq!(removable_paths(&found, &observed, &store), ["/data.etcdops-3.old"]);

    let mut decisions = decide(&found, Covers::new(&observed, &store), &observed, &store);
    move_kept_data(&mut decisions);
    let (removable, kept): (Vec<_>, Vec<_>) = decisions.iter().partition(|decision| decision.is_removable);
    let kept: Vec<&str> = kept.iter().map(|decision| decision.data_dir.path.as_str()).collect();
    assert_eq!(kept, ["/data.etcdops-2.new"]);

    let moves = list_moves(&removable);
    let moves: Vec<_> = moves.iter().map(|data| (data.path.as_str(), data.wal_dir.as_deref())).collect();
    assert_eq!(moves, [("/data.etcdops-1.old", Some("/wal.etcdops-1.old")), ("/data.etcdops-2.old", None)]);
}
