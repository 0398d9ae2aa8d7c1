//! Tests the offered recovery methods, their order, and their stated losses.

mod backups;
mod data_dirs;
mod kubeadm;
mod random_stores;
mod ranking;
mod sequences;

use jiff::{SignedDuration, Timestamp};

use super::*;
use crate::backup_list::BackupList;
use crate::backup_list::samples::sample;
use crate::cluster::host::Host;
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::key_sample::tests::samples_up_to;
use crate::etcd_files::wal::Position;
use crate::observe::sample::{assert_contains, member};
use crate::op::data_dir::MemberRole;
use crate::op::{CallError, DataDirState, Fault};
use crate::procedures::recovery::assess::{BackupRevision, BackupStanding};

impl Findings {
    fn choices(&self, cluster: &ClusterConfig, backups: &[BackupFound], record: Option<&LastKnown>) -> Choices {
        Planner { cluster, findings: self, backups, record, goal: &Goal::default() }.list_choices()
    }
}

impl Choices {
    fn advice(&self) -> Option<String> {
        self.better.as_ref().map(ToString::to_string)
    }
}

impl Choice {
    fn anyway_text(&self) -> Option<String> {
        self.anyway.as_ref().map(ToString::to_string)
    }

    fn loses(&self) -> String {
        self.loss.to_string()
    }

    fn refusal(&self) -> Option<String> {
        self.refused.as_ref().map(ToString::to_string)
    }
}

fn cluster() -> ClusterConfig {
    let mut cluster = crate::cluster::inventory::ClusterEntry::empty("sim").config;
    let host = |name: &str| Host {
        peer_url: Some(format!("http://{name}:2380")),
        client_url: Some(format!("http://{name}:2379")),
        ..Host::named(name)
    };
    cluster.hosts = ["etcd-1", "etcd-2", "etcd-3"].map(host).to_vec();
    cluster
}

fn member_data(number: u64, commit: u64, last: u64) -> DataDirState {
    DataDirState {
        has_data: true,
        has_unit: true,
        member: Some(Id(number)),
        cluster: Some(Id(9)),
        commit,
        last_index: last,
        last_term: 2,
        term_starts: vec![Position { term: 2, index: 1 }],
        revision: commit,
        role: MemberRole::Voter,
        voters: (1..=3).map(Id).collect(),
        members: (1..=3).map(member).collect(),
        ..DataDirState::default()
    }
}

/// Of a host with etcd's unit and no data.
fn empty() -> DataDirState {
    DataDirState { has_unit: true, ..DataDirState::default() }
}

fn found(data_dirs: &[Option<DataDirState>]) -> Findings {
    let lost = || Err(CallError::new(Fault::Timeout, "read", "etcd", "timed out"));
    let data_dirs = data_dirs.iter().cloned().zip(1..);
    Findings {
        data_dirs: data_dirs
            .map(|(data_dir, number)| (format!("etcd-{number}"), data_dir.map_or_else(lost, Ok)))
            .collect(),
        ..Findings::default()
    }
}

fn backup(revision: u64) -> BackupFound {
    BackupFound {
        replayed: None,
        data: DataDirState::from_database(None, revision, Vec::new()),
        name: "b1".to_owned(),
        taken: "2026-11-20T03:00:00Z".parse().unwrap(),
        age: "41 minutes".to_owned(),
        revision: BackupRevision { cluster: None, revision, standing: BackupStanding::Current, base: None },
        v2: false,
        v2_keys: None,
        misses_v2_keys: false,
        doubt: None,
        passed_over: None,
        later: crate::procedures::recovery::assess::LaterWrites::default(),
        fell: None,
        lacks: None,
        members: Vec::new(),
    }
}

#[test]
fn what_is_stopped_is_started_first() {
    let found = found(&[Some(member_data(1, 9, 9)), Some(member_data(2, 9, 12)), None]);
    let choices = found.choices(&cluster(), &[], None);
    assert_eq!(choices.recommended, Some(0));
    assert_eq!(choices.all[0].what, "Start etcd-1 and etcd-2");
    assert_eq!(choices.all[0].loses(), "nothing");
    let survivor = &choices.all[1];
    assert_eq!(survivor.refusal().as_deref(), Some("etcd-1 and etcd-2 still form a quorum"));
}

#[test]
fn a_survivor_and_a_backup_show_what_they_lose() {
    let found = found(&[None, Some(member_data(2, 2000, 2003)), None]);
    let backup = backup(796);
    let choices = found.choices(&cluster(), &[backup], None);
    let reported: Vec<(&str, String)> =
        choices.all.iter().map(|choice| (choice.method.name(), choice.loses())).collect();
    assert_eq!(
        reported,
        [
            ("start", "nothing"),
            ("from-survivor", "3 log entries (possibly acknowledged); writes that only etcd-1 and etcd-3 had"),
            ("from-backup", "at least 1,204 revisions since the backup taken 41 minutes ago"),
        ]
        .map(|(method, loses)| (method, loses.to_owned()))
    );
    assert_eq!(
        choices.all[0].refusal().as_deref(),
        Some("1 of 3 voters intact, 2 needed; etcd-1 and etcd-3 cannot be read and may be intact")
    );
    // They may only be booting.
    assert_eq!(choices.recommended, None);
    assert_eq!(
        choices.advice().as_deref(),
        Some("Start etcd-1 or etcd-3 if you can. Either one restores quorum without data loss.")
    );
    assert_eq!(
        choices.all[1].command.to_string(),
        "etcdops recover --force-new-cluster etcd-2 --dead etcd-1 --dead etcd-3"
    );
}

/// After a power cut their disks were not mounted: the hosts respond, and look empty.
#[test]
fn a_host_on_which_no_data_is_found_may_have_some_all_the_same() {
    let choices = found(&[Some(member_data(1, 9, 9)), Some(empty()), Some(empty())]).choices(&cluster(), &[], None);
    let start = choices.all[0].refusal().unwrap();
    assert_contains(&start, "no data was found on etcd-2 and etcd-3 (are the disks mounted?)");
    let survivor = &choices.all[1];
    assert_eq!((survivor.refused.as_ref(), survivor.dead.len()), (None, 0));
    assert_contains(&survivor.loses(), "No data was found on etcd-2 and etcd-3");
}

#[test]
fn hosts_whose_unit_has_another_name_are_not_called_too_few() {
    let unnamed = |number| Some(DataDirState { has_unit: false, ..member_data(number, 9, 9) });
    let found = found(&[Some(member_data(1, 9, 9)), unnamed(2), unnamed(3)]);
    let choices = found.choices(&cluster(), &[backup(1)], None);
    assert_eq!(choices.recommended, None);
    for choice in choices.all {
        let refused = choice.refusal().unwrap();
        let fragment = "unit that the inventory names does not exist on etcd-2 and etcd-3";
        assert!(refused.contains(fragment) && refused.contains("service: {unit: …}"), "{refused}");
    }
}

#[test]
fn without_any_data_nothing_is_recommended() {
    let found = found(&[Some(DataDirState::default()), None, None]);
    let choices = found.choices(&cluster(), &[], None);
    assert_eq!((choices.recommended, choices.all.len()), (None, 1));
}

#[test]
fn a_store_that_was_never_written_to_loses_nothing_that_is_known() {
    // Its database says 0, its members say 1.
    let found = found(&[Some(member_data(1, 1, 1)), None, None]);
    let kept = sample("b1", "2026-11-20T03:00:00Z".parse().unwrap());
    let now = kept.manifest.taken + SignedDuration::from_mins(41);
    let backup_list = BackupList { backups: vec![kept], broken: Vec::new() };
    let backups = BackupFound::of(&backup_list, &cluster(), &LastKnownState::default(), now);
    let choices = found.choices(&cluster(), &backups, None);
    let backup = choices.all.iter().find(|choice| choice.method.name() == "from-backup");
    assert_eq!(backup.unwrap().loses(), "writes since the backup taken 41 minutes ago (none known)");
}

#[test]
fn members_that_all_run_are_to_be_looked_at_once_more_and_fenced_ones_are_not_called_running() {
    let judged = |running, fenced| {
        let data_dirs = (1..=3).map(|number| Some(DataDirState { running, fenced, ..member_data(number, 30, 30) }));
        let data_dirs: Vec<Option<DataDirState>> = data_dirs.collect();
        found(&data_dirs).choices(&cluster(), &[backup(1)], None)
    };
    let refused = |running, fenced| judged(running, fenced).all[0].refusal();
    let all_run = refused(true, false).unwrap();
    assert!(all_run.contains("etcd-1, etcd-2 and etcd-3 run") && all_run.contains("etcdops health"), "{all_run}");
    let choices = judged(true, false);
    assert!(choices.all.iter().any(|choice| choice.refused.is_none()));
    assert_eq!(choices.recommended, None, "a backup would lose what runs and elects no leader");
    assert_eq!(refused(false, true), None, "a recovery that was given up has left them so");
    assert_eq!(refused(false, false), None);
}

/// Hosts that a recovery has fenced are started if no other host can have newer data.
#[test]
fn fences_of_an_abandoned_recovery_do_not_block_the_next_one() {
    let fenced = |number: u64| DataDirState { fenced: true, ..member_data(number, 30, 30) };
    let all = found(&[Some(fenced(1)), Some(member_data(2, 30, 30)), Some(fenced(3))]);
    let start = all.choices(&cluster(), &[backup(1)], None).all.remove(0);
    assert_eq!(start.refused, None);
    assert_contains(&start.what, "etcd-1, etcd-2 and etcd-3. An unfinished recovery fenced etcd-1 and etcd-3.");

    // One that became a cluster of its own, on a host that cannot be checked now.
    let mute = found(&[None, Some(fenced(2)), Some(fenced(3))]);
    let refused = mute.choices(&cluster(), &[], None).all[0].refusal().unwrap();
    assert!(
        refused.contains("has fenced etcd on etcd-2, etcd-3")
            && refused.contains("etcdops recover --start --dead etcd-1"),
        "{refused}"
    );
    let choices = mute.choices(&cluster(), &[backup(1)], None);
    assert!(choices.all.iter().any(|choice| choice.refused.is_none()));
    assert_eq!(choices.recommended, None, "a backup would lose what is only fenced");
    assert_contains(&choices.advice().unwrap(), "Start etcd-1 if you can, so that the data");
    // It responds, and would not be taken for dead.
    let mut masked = mute;
    let reason = "its unit is masked: systemctl unmask etcd.service";
    masked.data_dirs[0].1 = Err(CallError::new(Fault::Masked, "read", "etcd-1", reason));
    let refused = masked.choices(&cluster(), &[], None).all[0].refusal().unwrap();
    assert!(refused.contains(reason) && !refused.contains("--dead"), "{refused}");
    // It can be read: the others are none of its members any more, and stay fenced.
    let alone = DataDirState { voters: vec![Id(1)], ..member_data(1, 40, 40) };
    let forced = found(&[Some(alone), Some(fenced(2)), Some(fenced(3))]);
    let start = forced.choices(&cluster(), &[], None).all.remove(0);
    assert_eq!((start.refused, start.what.as_str()), (None, "Start etcd-1"));
}

/// After a restore that was broken off before its first start.
#[test]
fn data_of_another_cluster_than_the_last_is_not_called_no_loss() {
    let record = LastKnown {
        schema: String::new(),
        cluster: "c".to_owned(),
        cluster_id: Some(Id(8)),
        at: String::new(),
        ..LastKnown::default()
    };
    let all = found(&[Some(member_data(1, 9, 9)), Some(member_data(2, 9, 9)), Some(member_data(3, 9, 9))]);
    let loses = all.choices(&cluster(), &[], Some(&record)).all[0].loses();
    assert_contains(&loses, "writes of cluster 8 (the data on disk is of cluster 9");
}

#[test]
fn json_has_losses_and_obstacles_as_text() {
    let choices = found(&[Some(member_data(1, 9, 9)), Some(member_data(2, 9, 9)), None]).choices(&cluster(), &[], None);
    let expected = serde_json::json!([
        {
            "way": "start",
            "what": "Start etcd-1 and etcd-2",
            "loses": "nothing",
            "command": "etcdops recover --start",
            "refused": null,
        },
        {
            "way": "from-survivor",
            "what": "Rebuild from etcd-1 (force-new-cluster)",
            "loses": "writes that only etcd-3 had",
            "command": "etcdops recover --force-new-cluster etcd-1 --dead etcd-3",
            "refused": "etcd-1 and etcd-2 still form a quorum",
        },
    ]);
    assert_eq!(serde_json::to_value(&choices.all).unwrap(), expected);
}
