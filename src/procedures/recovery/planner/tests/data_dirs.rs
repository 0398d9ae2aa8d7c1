//! Tests recovery from data on which etcd cannot start as it is.

use super::*;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::host::service::{ServiceState, UnitState};
use crate::op::data_dir::SetAsideData;

fn recommended(choices: &Choices) -> Option<(&str, &str, String)> {
    let choice = &choices.all[choices.recommended?];
    Some((choice.method.name(), &*choice.command.to_string().leak(), choice.loses()))
}

/// The data of member `number` that was moved aside.
fn old(number: u64, revision: u64) -> SetAsideData {
    SetAsideData {
        path: "/var/lib/etcd/default.1".to_owned(),
        member: Some(Id(number)),
        cluster: Some(Id(9)),
        voters: (1..=3).map(Id).collect(),
        revision,
        ..SetAsideData::default()
    }
}

/// After a power cut: a page here, the log there, and one whose database is old.
#[test]
fn damaged_data_dir_with_intact_database_is_restored() {
    let broken = |number, reason: &str, database_intact| {
        Some(DataDirState {
            damage: vec![reason.to_owned()],
            database_intact,
            consistent_index: 1000,
            samples: samples_up_to(1000),
            ..member_data(number, 1000, 1000)
        })
    };
    let all = found(&[
        broken(1, "database: page 45: calls itself page 7", false),
        broken(2, "the log ends at entry 6, and the database has entries up to 1000", true),
        broken(3, "the database ends at entry 308, before the raft snapshot at 909", false),
    ]);
    let choices = all.choices(&cluster(), &[backup(400)], None);
    assert!(choices.all[0].refusal().unwrap().contains("no voter has intact data"));
    // None of these has a `wal_span`, so no WAL was read to its end.
    let loss = "any writes that were only in the WAL on etcd-1, etcd-2 and etcd-3 (corrupt or missing)";
    let wanted = ("from-copy", "etcdops recover --from-copy etcd-2", loss.to_owned());
    assert_eq!(recommended(&choices), Some(wanted));

    let none = [1, 2, 3].map(|number| broken(number, "database: page 45: calls itself page 7", false));
    let choices = found(&none).choices(&cluster(), &[backup(400)], None);
    assert_eq!(
        recommended(&choices).map(|(method, ..)| method),
        Some("from-backup"),
        "nothing whole is left on the disks"
    );
}

/// Every host has got a new address: enough intact data directories, and no quorum ever.
#[test]
fn members_that_cannot_find_each_other_are_restored_on_their_hosts() {
    let moved = |number: u64| {
        Some(DataDirState {
            running: true,
            database_intact: true,
            consistent_index: 50,
            stale_peer_url: Some(format!("http://10.77.0.11{number}:2380")),
            ..member_data(number, 50, 50)
        })
    };
    let choices = found(&[moved(1), moved(2), moved(3)]).choices(&cluster(), &[], None);
    let start = choices.all[0].refusal().unwrap();
    assert_contains(
        &start,
        "http://10.77.0.111:2380, http://10.77.0.112:2380, http://10.77.0.113:2380, which no host has any more",
    );
    let wanted = ("from-copy", "etcdops recover --from-copy etcd-1", "nothing".to_owned());
    assert_eq!(recommended(&choices), Some(wanted.clone()));

    // What only the logs have comes back as well, from the data directory that has most of it.
    let behind = |number: u64, last: u64| {
        let behind = DataDirState {
            revision: 20,
            consistent_index: 20,
            unapplied: last - 20,
            ..member_data(number, last, last)
        };
        moved(number).map(|moved| DataDirState {
            database_intact: true,
            has_etcd_binary: true,
            scratch_space: u64::MAX,
            stale_peer_url: moved.stale_peer_url,
            ..behind
        })
    };
    let choices = found(&[behind(1, 40), behind(2, 50), behind(3, 50)]).choices(&cluster(), &[], None);
    assert_eq!(recommended(&choices), Some(("from-copy", "etcdops recover --from-copy etcd-2", "nothing".to_owned())));

    // The same before the first key was written: etcd itself calls that revision 1.
    let unused = |number: u64| moved(number).map(|data_dir| DataDirState { revision: 0, ..data_dir });
    let record = LastKnown { revision: Some(1), ..LastKnown::default() };
    let choices = found(&[unused(1), unused(2), unused(3)]).choices(&cluster(), &[], Some(&record));
    assert_eq!(recommended(&choices), Some(wanted));

    // Two that are at their old addresses are a quorum, and the third does not need a recovery.
    let still =
        |number| Some(DataDirState { database_intact: true, consistent_index: 50, ..member_data(number, 50, 50) });
    let choices = found(&[moved(1), still(2), still(3)]).choices(&cluster(), &[], None);
    assert_eq!(recommended(&choices).map(|(method, ..)| method), Some("start"));
}

/// A restore left its log in another place than the one that the unit names.
#[test]
fn old_data_that_fits_the_log_is_put_back() {
    let restored = |number: u64| {
        Some(DataDirState {
            damage: vec!["no raft snapshot that can be read covers what came before".to_owned()],
            set_aside: vec![SetAsideData {
                commit: 600,
                uses_current_wal: true,
                samples: samples_up_to(500),
                ..old(number, 500)
            }],
            database_intact: true,
            consistent_index: 3,
            samples: samples_up_to(300),
            ..member_data(number, 300, 300)
        })
    };
    let choices = found(&[restored(1), restored(2), restored(3)]).choices(&cluster(), &[backup(300)], None);
    let wanted = ("put-back", "etcdops recover --put-back etcd-1,etcd-2,etcd-3", "nothing".to_owned());
    assert_eq!(recommended(&choices), Some(wanted));
    let what = &choices.all[choices.recommended.unwrap()].what;
    assert_contains(what, "/var/lib/etcd/default.1 on etcd-1 (matches the WAL)");
    let alone = found(&[restored(1), Some(empty()), Some(empty())]).choices(&cluster(), &[], None);
    assert!(alone.all.iter().all(|choice| choice.method.name() != "put-back"), "one is no quorum");
}

/// A lease grant creates no revision, and etcd 3.4 leaves it unapplied even after a clean stop.
#[test]
fn unapplied_requests_do_not_hide_the_loss_of_old_data() {
    let loses = |observed: u64| {
        let moved =
            |number| Some(DataDirState { set_aside: vec![SetAsideData { unapplied: 1, ..old(number, 8) }], ..empty() });
        let record = LastKnown { revision: Some(observed), ..LastKnown::default() };
        let choices = found(&[moved(1), moved(2), moved(3)]).choices(&cluster(), &[], Some(&record));
        choices.all.iter().find(|choice| choice.method.name() == "put-back").unwrap().loses()
    };
    assert_eq!(loses(7), "nothing");
    assert_eq!(loses(8), "any writes after revision 7 that the old WAL lacks");
    assert_eq!(loses(9), "at least 1 revision");
}

/// Two members were added and have never started: each counts, and none is waited for.
#[test]
fn members_that_never_started_are_counted_and_not_waited_for() {
    let grown = |number, more: u64| {
        let mut data_dir = member_data(number, 9, 9);
        for id in 4..4 + more {
            data_dir.voters.push(Id(id));
            data_dir.members.push(Member {
                id: Id(id),
                name: String::new(),
                peer_urls: vec![format!("http://10.77.0.9{id}:2380")],
                client_urls: Vec::new(),
                learner: false,
            });
        }
        Some(data_dir)
    };
    let choices = found(&[grown(1, 3), grown(2, 3), grown(3, 3)]).choices(&cluster(), &[], None);
    let start = choices.all[0].refusal().unwrap();
    assert!(start.starts_with("3 of 6 voters intact, 4 needed"), "{start}");
    let wanted = ("from-survivor", "etcdops recover --force-new-cluster etcd-1", "nothing".to_owned());
    assert_eq!(recommended(&choices), Some(wanted));
    let choices = found(&[grown(1, 2), grown(2, 2), grown(3, 2)]).choices(&cluster(), &[], None);
    assert_eq!(recommended(&choices).map(|(method, ..)| method), Some("start"), "3 of 5 are enough");
}

#[test]
fn failed_method_is_not_recommended_again() {
    let mut findings = found(&[Some(member_data(1, 9, 9)), Some(member_data(2, 9, 9)), None]);
    findings.services.insert(
        "etcd-1".to_owned(),
        ServiceState { unit: UnitState { exists: true, ..UnitState::default() }, ..ServiceState::default() },
    );
    let mut after_failure_on = |hosts: &[&str]| {
        findings.failed_attempts = vec![FailedAttempt {
            run: "2026-11-20-1304-k3f9".parse().unwrap(),
            hosts: hosts.iter().map(|host| (*host).to_owned()).collect(),
            restores: false,
            stayed_full: false,
            wrong_data: None,
            errors: [("etcd-1".to_owned(), "etcd exited".to_owned())].into(),
        }];
        findings.choices(&cluster(), &[], None)
    };
    assert_eq!(
        after_failure_on(&["etcd-1", "etcd-3"]).recommended,
        Some(0),
        "the loss of etcd-3 may have been the cause"
    );
    let choices = after_failure_on(&["etcd-1"]);
    assert_eq!(choices.recommended, None);
    assert!(choices.all[0].failed.is_some());
}

/// Two began again with empty data, or their disks were rolled back, while the third was away.
#[test]
fn a_majority_that_has_forgotten_is_not_started() {
    let mut data_dirs = [Some(member_data(1, 106, 106)), Some(member_data(2, 6, 6)), Some(member_data(3, 6, 7))];
    // Unless their writes can be compared, the two may have served a history of their own.
    assert_eq!(recommended(&found(&data_dirs).choices(&cluster(), &[], None)), None);
    for data in data_dirs.iter_mut().flatten() {
        data.samples = samples_up_to(data.revision);
    }
    let choices = found(&data_dirs).choices(&cluster(), &[], None);
    let refused = choices.all[0].refusal().unwrap();
    assert!(refused.starts_with("etcd-2 and etcd-3 lack entries"), "{refused}");
    let wanted = ("from-survivor", "etcdops recover --force-new-cluster etcd-1", "nothing".to_owned());
    assert_eq!(recommended(&choices), Some(wanted));

    // One that lags needs the vote of another one that has all.
    let complete = DataDirState { unapplied: 16, ..member_data(3, 90, 106) };
    let choices = found(&[Some(member_data(1, 106, 106)), Some(member_data(2, 6, 6)), Some(complete)]).choices(
        &cluster(),
        &[],
        None,
    );
    assert_eq!(recommended(&choices).map(|(method, ..)| method), Some("start"));
    let choices =
        found(&[Some(member_data(1, 106, 106)), Some(member_data(2, 6, 6)), None]).choices(&cluster(), &[], None);
    assert_eq!(recommended(&choices).map(|(method, ..)| method), Some("start"));
}

/// The cluster serves, and knows less than it did.
#[test]
fn a_cluster_that_began_again_is_offered_its_old_data() {
    let serving = |number: u64| MemberState {
        member: member_data(1, 6, 6).members.into_iter().find(|member| member.id == Id(number)),
        host: Some(format!("etcd-{number}")),
        standing: MemberHealth::Healthy,
        revision: Some(1),
        raft_index: Some(7),
        ..MemberState::unreachable(&format!("http://etcd-{number}:2379"))
    };
    let begun_again = |old: Option<DataDirState>| {
        let live = |number| {
            Some(DataDirState { running: true, revision: 1, database_intact: true, ..member_data(number, 6, 7) })
        };
        let mut all = found(&[old, live(2), live(3)]);
        all.evidence.observed = Observed {
            cluster_id: Some(Id(9)),
            leader: Some(Id(2)),
            quorum_verified: true,
            members: vec![serving(2), serving(3)],
            ..Observed::default()
        };
        all
    };
    let old = DataDirState { database_intact: true, revision: 101, ..member_data(1, 106, 106) };
    let all = begun_again(Some(old));
    let fallen = all.revision_drop(&cluster(), None).unwrap();
    assert_eq!((fallen.now, fallen.highest), (1, 101));
    let choices = all.choices(&cluster(), &[backup(50)], None);
    let reported: Vec<(&str, String)> =
        choices.all.iter().map(|choice| (choice.method.name(), choice.loses())).collect();
    assert_eq!(reported[0].0, "from-copy");
    assert_contains(&reported[0].1, "any writes to etcd-2 and etcd-3 since they lost data");
    assert_eq!(reported[1].0, "from-backup");
    assert_eq!((choices.recommended, &choices.better), (None, &None), "--yes takes none of them");
    assert_contains(&choices.preferred().unwrap().what, "rebuild from etcd-1");

    // Only the record knows it.
    let all = begun_again(None);
    assert_eq!(all.revision_drop(&cluster(), None), None);
    let record = LastKnown { cluster_id: Some(Id(9)), revision: Some(101), ..LastKnown::default() };
    let choices = all.choices(&cluster(), &[], Some(&record));
    let better = choices.advice().unwrap();
    assert_contains(&better, "etcdops stop etcd-2 etcd-3 --accept quorum");
}

/// A member whose WAL was truncated can vote for one that was rolled back. The followers then keep their newer data.
#[test]
fn followers_that_serve_the_old_data_are_offered_as_sources() {
    let list_sources = |revisions: [u64; 3]| {
        let members = || (1..).zip(revisions);
        let running = |(number, revision)| {
            Some(DataDirState { running: true, revision, database_intact: true, ..member_data(number, 29, 29) })
        };
        let serving = |(number, revision)| MemberState {
            host: Some(format!("etcd-{number}")),
            standing: MemberHealth::Healthy,
            revision: Some(revision),
            raft_index: Some(29),
            member: Some(member(number)),
            ..MemberState::unreachable(&format!("http://etcd-{number}:2379"))
        };
        let mut all = found(&members().map(running).collect::<Vec<_>>());
        all.evidence.observed.cluster_id = Some(Id(9));
        all.evidence.observed.members = members().map(serving).collect();
        (all.evidence.observed.leader, all.evidence.observed.quorum_verified) = (Some(Id(2)), true);
        let record = LastKnown { cluster_id: Some(Id(9)), revision: Some(21), ..LastKnown::default() };
        let choices = all.choices(&cluster(), &[], Some(&record));
        let fences_first =
            choices.preferred().is_some_and(|full| full.what.contains("fence etcd-1, etcd-2 and etcd-3"));
        assert_eq!(fences_first, !choices.all.is_empty());
        choices.all.iter().map(|choice| choice.method.name()).collect::<Vec<_>>()
    };
    assert_eq!(list_sources([21, 11, 21]), ["from-copy"; 2]);
    assert_eq!(list_sources([12, 11, 12]), [""; 0], "a write between two queries is not the old data");
}

/// Its data is in place on all hosts and has never been started.
#[test]
fn after_a_restore_that_was_given_up_the_data_from_before_is_put_back() {
    let restored = |number| {
        let set_aside = vec![old(number, 191)];
        Some(DataDirState { cluster: Some(Id(8)), last_term: 1, set_aside, ..sound(number, 3, 151) })
    };
    let record = LastKnown { cluster_id: Some(Id(9)), revision: Some(191), ..LastKnown::default() };
    let choices = found(&[restored(1), restored(2), restored(3)]).choices(&cluster(), &[backup(151)], Some(&record));
    let wanted = ("put-back", "etcdops recover --put-back etcd-1,etcd-2,etcd-3", "nothing".to_owned());
    assert_eq!(recommended(&choices), Some(wanted));

    // Without the old data only the restored data can be started, which is not done without a question.
    let alone = |number| restored(number).map(|data_dir| DataDirState { set_aside: Vec::new(), ..data_dir });
    let choices = found(&[alone(1), alone(2), alone(3)]).choices(&cluster(), &[], Some(&record));
    assert_eq!(recommended(&choices).map(|(method, ..)| method), Some("start"));
    assert_eq!(choices.without_loss(), None);
}

/// The reachable members were bootstrapped again, and the one with the data is unreachable.
#[test]
fn stale_data_is_not_started_while_a_host_is_unreachable() {
    let record = LastKnown { cluster_id: Some(Id(9)), revision: Some(101), ..LastKnown::default() };
    let begun_again = |third| found(&[third, Some(member_data(2, 7, 7)), Some(member_data(3, 7, 7))]);
    let choices = begun_again(None).choices(&cluster(), &[], Some(&record));
    let refused = choices.all[0].refusal().unwrap();
    assert!(refused.contains("at revision 7; etcd-1 may have the rest"), "{refused}");
    assert_eq!(choices.recommended, None);
    // It has nothing either: then the cluster has lost its data, and a start would hide that.
    let choices = begun_again(Some(empty())).choices(&cluster(), &[], Some(&record));
    let refused = choices.all[0].refusal().unwrap();
    assert!(refused.contains("the data on disk is at revision 7"), "{refused}");
    assert!(refused.ends_with("to start it as it is: etcdops start etcd-2 etcd-3 --accept data_loss"), "{refused}");
}

/// A fully verified database of member `number` at this revision.
fn sound(number: u64, commit: u64, revision: u64) -> DataDirState {
    DataDirState { database_intact: true, revision, ..member_data(number, commit, commit) }
}

fn list_methods(choices: &Choices) -> Vec<&str> {
    choices.all.iter().filter(|choice| choice.refused.is_none()).map(|choice| choice.method.name()).collect()
}

/// Its disk was not mounted when etcd started, another host is off, and a third was emptied.
#[test]
fn blank_data_dir_is_ignored_if_the_cluster_had_keys() {
    let blank = DataDirState { running: true, cluster: Some(Id(8)), ..sound(1, 3, 0) };
    let record = LastKnown { members: member_data(1, 1, 1).members, revision: Some(3411), ..LastKnown::default() };
    let off = found(&[Some(blank.clone()), None, Some(empty())]);
    for (backups, record) in [(vec![backup(3000)], None), (vec![backup(3000)], Some(&record))] {
        let choices = off.choices(&cluster(), &backups, record);
        assert_eq!((list_methods(&choices), choices.recommended), (vec!["from-backup"], None));
    }
    let better = off.choices(&cluster(), &[], Some(&record)).advice().unwrap();
    assert_contains(&better, "Start etcd-2 if you can. No other host has intact data");

    // Once it is on, it is the survivor, whatever cluster the settings of the first one name.
    let on = found(&[Some(blank.clone()), Some(sound(2, 3400, 3411)), Some(empty())]);
    let choices = on.choices(&cluster(), &[backup(3000)], Some(&record));
    let survivor = &choices.all[choices.recommended.unwrap()];
    assert_eq!((survivor.method.name(), survivor.method.source()), ("from-survivor", Some("etcd-2")));
    assert_contains(&survivor.loses(), "No data was found on etcd-1 and etcd-3");

    let new = found(&[Some(sound(1, 4, 1)), Some(sound(2, 4, 1)), None]);
    assert_eq!(recommended(&new.choices(&cluster(), &[], None)).map(|(method, ..)| method), Some("start"));
}

#[test]
fn no_loss_is_claimed_only_if_all_hosts_have_their_data() {
    let better = |third| {
        let choices = found(&[Some(member_data(1, 9, 9)), None, third]).choices(&cluster(), &[], None);
        choices.advice().unwrap()
    };
    assert_contains(&better(None), "Either one restores quorum without data loss");
    assert_contains(&better(Some(empty())), "loses only the writes that no host but etcd-3 had");
}

/// A backup without a host that is off loses two revisions, and old data on all others loses nearly everything.
#[test]
fn nothing_is_recommended_if_a_manual_choice_loses_less() {
    let aside = |number| Some(DataDirState { set_aside: vec![old(number, 5)], ..empty() });
    let choices = found(&[aside(1), None, aside(3)]).choices(&cluster(), &[backup(998)], None);
    assert_eq!(list_methods(&choices), ["from-backup", "put-back"]);
    assert_eq!(choices.recommended, None);
}

/// After a restore there is old data of two clusters: the one before had the longer log, and perhaps the higher revision.
#[test]
fn old_data_of_the_newest_cluster_is_put_back_and_older_data_is_never_recommended() {
    let before = |number| SetAsideData { cluster: Some(Id(8)), modified: 10, commit: 900, ..old(number, 50) };
    let after = |number| SetAsideData { path: "/srv/after".to_owned(), modified: 20, commit: 7, ..old(number, 41) };
    let aside = |set_aside: Vec<SetAsideData>| Some(DataDirState { set_aside, ..empty() });
    let record = |cluster, revision| LastKnown {
        cluster_id: Some(Id(cluster)),
        revision: Some(revision),
        ..LastKnown::default()
    };

    let both = found(&[1, 2, 3].map(|number| aside(vec![after(number), before(number)])));
    for record in [None, Some(record(8, 50)), Some(record(9, 41))] {
        let choices = both.choices(&cluster(), &[backup(40)], record.as_ref());
        let wanted = ("put-back", "etcdops recover --put-back etcd-1,etcd-2,etcd-3", "nothing".to_owned());
        assert_eq!(recommended(&choices), Some(wanted));
        assert_contains(&choices.all[choices.recommended.unwrap()].what, "/srv/after on etcd-1");
        assert_eq!(list_methods(&choices), ["put-back", "from-backup"], "the older data is not offered");
    }

    // Nothing is left of the newer data.
    let older = found(&[1, 2, 3].map(|number| aside(vec![before(number)])));
    let choices = older.choices(&cluster(), &[backup(40)], Some(&record(9, 41)));
    let put_back = choices.all.iter().find(|choice| choice.method.name() == "put-back").unwrap();
    assert_eq!(put_back.loses(), "writes that only cluster 9 has, which may be newer");
    assert_contains(&put_back.what, "the old data of cluster 8 (revision 50, last written 1970-01-01 00:00 UTC)");
    assert_contains(&put_back.command.to_string(), " --of-cluster 8");
    assert_eq!(choices.recommended, None, "a person decides");
}

#[test]
fn containers_without_a_unit_are_restored_from_the_survivor_instead_of_forced() {
    let survivor = DataDirState { database_intact: true, consistent_index: 9, ..member_data(2, 9, 9) };
    let all = Findings { has_fixed_settings: true, ..found(&[Some(empty()), Some(survivor), Some(empty())]) };
    let choices = all.choices(&cluster(), &[], None);
    let commands: Vec<String> = choices.all[1..].iter().map(|choice| choice.command.to_string()).collect();
    assert_eq!(commands, ["etcdops recover --from-copy etcd-2"]);
}
