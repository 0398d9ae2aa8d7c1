//! The description of a recovery from a backup, and the reasons that exclude it.

use super::*;
use crate::cluster::observed::{MemberState, Observed};

/// The option to restore from a backup, for three hosts of which the given ones were read.
fn from_backup(found: &Findings, backups: &[BackupFound]) -> Vec<Choice> {
    let choices = found.choices(&cluster(), backups, None);
    let all = choices.all.into_iter();
    all.filter(|choice| choice.method.name() == "from-backup").collect()
}

#[test]
fn restore_skips_only_hosts_that_are_gone() {
    let gone = found(&[Some(empty()), None, None]);
    let choice = from_backup(&gone, &[backup(1)]).remove(0);
    assert_eq!(choice.refused, None);
    assert_eq!(choice.command.to_string(), "etcdops recover --from-backup b1 --dead etcd-2 --dead etcd-3");
    assert_eq!(choice.dead, ["etcd-2", "etcd-3"]);
    assert!(choice.what.ends_with("without etcd-2 and etcd-3 (unreachable)"), "{}", choice.what);

    let nothing = from_backup(&found(&[None, None, None]), &[backup(1)]).remove(0);
    assert_eq!(nothing.refusal().as_deref(), Some("no host is reachable"));

    let mut shut = found(&[Some(empty()), None, None]);
    shut.data_dirs[2].1 = Err(CallError::new(Fault::Sudo, "read", "etcd-3", "a password is required"));
    let refused = from_backup(&shut, &[backup(1)]).remove(0).refusal().unwrap();
    assert!(refused.starts_with("etcd-3 responds, but etcd can be neither stopped"), "{refused}");

    // A masked unit, or an unknown data directory, only matters if the member comes back on that host.
    for fault in [Fault::Missing, Fault::Masked] {
        shut.data_dirs[2].1 = Err(CallError::new(fault, "read", "etcd-3", "it is hidden"));
        let on = |numbers: &[usize]| BackupFound {
            members: numbers.iter().map(|number| member_data(1, 1, 1).members[number - 1].clone()).collect(),
            ..backup(1)
        };
        let choice = from_backup(&shut, &[on(&[1, 2])]).remove(0);
        assert_eq!((choice.refused, choice.dead), (None, vec!["etcd-2".to_owned()]));
        let refused = from_backup(&shut, &[on(&[1, 2, 3])]).remove(0).refusal().unwrap();
        assert!(refused.ends_with("it is hidden"), "{refused}");
        // It joined after the backup was taken, or was removed because it was lost: the larger number of members counts.
        for (recorded, in_backup, hinders) in [(3, 2, true), (2, 3, true), (2, 2, false)] {
            let numbers: Vec<usize> = (1..=in_backup).collect();
            let record =
                LastKnown { members: member_data(1, 1, 1).members[..recorded].to_vec(), ..LastKnown::default() };
            let choices = shut.choices(&cluster(), &[on(&numbers)], Some(&record));
            let choice = choices.all.into_iter().find(|choice| choice.method.name() == "from-backup").unwrap();
            assert_eq!(choice.refused.is_some(), hinders, "{:?}", choice.refused);
        }
    }

    // No ssh, and yet its etcd responds: it is not dead.
    let mut serving = found(&[Some(DataDirState::default()), None, None]);
    let mut row = crate::cluster::observed::MemberState::unreachable("http://etcd-2:2379");
    row.host = Some("etcd-2".to_owned());
    row.version = "3.5.35".parse().ok();
    serving.evidence.observed.members.push(row);
    let refused = from_backup(&serving, &[backup(1)]).remove(0).refusal().unwrap();
    assert!(refused.starts_with("etcd-2 responds"), "{refused}");
}

/// The inventory names one of three, whose etcd is down: the others may serve on.
#[test]
fn a_backup_is_not_recommended_next_to_unmanaged_members() {
    let mut cluster = cluster();
    cluster.hosts.truncate(1);
    let found = found(&[Some(member_data(1, 9, 9))]);
    let choices = found.choices(&cluster, &[backup(1)], None);
    assert_eq!(choices.recommended, None);
    let choice = choices.all.into_iter().find(|choice| choice.method.name() == "from-backup").unwrap();
    let refused = choice.refusal().unwrap();
    assert!(
        refused.contains("no host for etcd-2 (http://etcd-2:2380) and etcd-3") && refused.contains("`hosts:`"),
        "{refused}"
    );
    assert_eq!(choice.anyway, None, "two majorities cannot be accepted");

    // Only the backup contains them: another cluster's members may be restored on new hosts.
    let new = Findings { data_dirs: vec![("etcd-1".to_owned(), Ok(DataDirState::default()))], ..Findings::default() };
    let strange = BackupFound { members: member_data(1, 1, 1).members, ..backup(1) };
    let choice = new.choices(&cluster, &[strange], None).all.remove(1);
    let anyway = "etcdops recover --from-backup b1 --accept strangers";
    assert_eq!(choice.anyway_text().as_deref(), Some(anyway));
}

#[test]
fn missing_data_and_doubts_about_a_snapshot_are_reported() {
    let old = |v2_data| DataDirState { v2_data, ..DataDirState::default() };
    let held = found(&[Some(old(false)), Some(old(true)), Some(old(false))]);
    let v2 = BackupFound { name: "v2".to_owned(), v2: true, ..backup(1) };
    let choices = from_backup(&held, &[v2, backup(1)]);
    assert!(choices[0].v2 && choices[0].accept.is_empty() && !choices[0].loses().contains("v2 API"));
    assert!(choices[1].loses().ends_with("all data of the v2 API"), "{}", choices[1].loses());
    assert_eq!(choices[1].command.to_string(), "etcdops recover --from-backup b1 --accept v2_data");
    let none = found(&[Some(old(false)), Some(old(false)), Some(old(false))]);
    let strange = BackupFound {
        doubt: Some("it is another's".to_owned()),
        fell: Some("it holds 1 key".to_owned()),
        lacks: Some("2 entries are missing".to_owned()),
        ..backup(1)
    };
    let choice = from_backup(&none, &[strange]).remove(0);
    assert_eq!(choice.refusal().as_deref(), Some("it is another's"));
    assert_eq!(choice.anyway_text().as_deref(), Some("etcdops recover --from-backup b1 --accept backup"));
    assert!(
        choice.loses().ends_with("Check the backup: it holds 1 key. Check the backup: 2 entries are missing."),
        "{}",
        choice.loses()
    );
    assert_eq!(choice.command.to_string(), "etcdops recover --from-backup b1");
}

/// Data restored below a mount point is hidden once the disk is mounted, and the old cluster is back.
#[test]
fn if_no_host_has_data_the_disks_are_mentioned_before_a_backup_is_used() {
    let backup = BackupFound { members: member_data(1, 1, 1).members, ..backup(1) };
    let choices = found(&[Some(empty()), Some(empty()), Some(empty())]).choices(&cluster(), &[backup], None);
    let start = choices.all[0].refusal().unwrap();
    assert!(start.ends_with("has data (are the disks mounted?)"), "{start}");
    let loses = &choices.all[1].loses();
    assert!(loses.ends_with("No data was found on etcd-1, etcd-2 and etcd-3. Check for unmounted disks."), "{loses}");
}

#[test]
fn a_backup_under_another_id_needs_acceptance_unless_it_is_in_the_lineage() {
    let mut backup = crate::backup_list::samples::sample("old", Timestamp::UNIX_EPOCH);
    backup.manifest.cluster = cluster().name;
    let backup_list = BackupList { backups: vec![backup], broken: Vec::new() };
    let known = LastKnownState { cluster_id: Some(Id(0x2b)), ..LastKnownState::default() };
    let backups = BackupFound::of(&backup_list, &cluster(), &known, Timestamp::UNIX_EPOCH);
    let empty = found(&[Some(DataDirState::default()), Some(DataDirState::default()), Some(DataDirState::default())]);
    let choice = from_backup(&empty, &backups).remove(0);
    let refused = choice.refusal().unwrap();
    assert!(refused.contains("is of cluster 1a"), "{refused}");
    assert_eq!(choice.anyway_text().as_deref(), Some("etcdops recover --from-backup old --accept backup"));

    let mut restored = known;
    restored.earlier.add(Some(Id(0x1a)), &[]);
    let backups = BackupFound::of(&backup_list, &cluster(), &restored, Timestamp::UNIX_EPOCH);
    assert_eq!(from_backup(&empty, &backups).remove(0).refusal(), None);
}

/// Its members started with empty disks, and a timer continued to take backups.
#[test]
fn the_backup_from_before_a_cluster_began_again_is_offered() {
    let taken = |name: &str, minute: i64, revision: u64, keys: u64| {
        let mut kept = sample(name, Timestamp::from_second(minute * 60).unwrap());
        (kept.manifest.content.revision, kept.manifest.content.keys) = (revision, keys);
        kept.manifest.content.compacted = None;
        kept
    };
    let backups = vec![taken("empty-2", 30, 2, 1), taken("empty-1", 20, 2, 1), taken("whole", 10, 43, 1263)];
    let backup_list = BackupList { backups, broken: Vec::new() };
    let known = LastKnownState { cluster_id: Some(Id(0x1a)), ..LastKnownState::default() };
    let backups = BackupFound::of(&backup_list, &cluster(), &known, Timestamp::from_second(2400).unwrap());
    let names: Vec<&str> = backups.iter().map(|backup| backup.name.as_str()).collect();
    assert_eq!(names, ["empty-2", "whole"]);
    assert_contains(backups[0].fell.as_deref().unwrap(), "backup whole before it");

    let gone = found(&[Some(empty()), Some(empty()), Some(empty())]);
    let best = |revision| {
        let record = LastKnown { revision: Some(revision), ..LastKnown::default() };
        let choices = gone.choices(&cluster(), &backups, Some(&record));
        choices.all[choices.recommended.unwrap()].method.source().unwrap().to_owned()
    };
    assert_eq!(best(43), "whole");
    assert_eq!(best(3), "empty-2", "the operator has accepted the loss");
    for revision in [3, 43] {
        let (known, now) = (LastKnownState { revision, ..known.clone() }, Timestamp::from_second(2400).unwrap());
        let lineage = crate::backup_list::Lineage::of(&backup_list, &cluster(), &known);
        assert_eq!(backup_list.default_for_restore(&lineage, now).unwrap().manifest.name, best(revision));
        assert_eq!(BackupFound::of(&backup_list, &cluster(), &known, now).len(), 2, "both are offered");
    }

    let mut serving = gone;
    let leader = MemberState {
        member: Some(member(1)),
        revision: Some(2),
        raft_index: Some(9),
        ..MemberState::unreachable("http://etcd-1:2379")
    };
    serving.evidence.observed =
        Observed { quorum_verified: true, leader: Some(Id(1)), members: vec![leader], ..Observed::default() };
    let record = LastKnown { revision: Some(43), ..LastKnown::default() };
    assert_eq!(serving.choices(&cluster(), &backups, Some(&record)).all[0].method.source(), Some("whole"));
}
