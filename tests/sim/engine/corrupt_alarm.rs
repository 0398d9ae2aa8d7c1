//! Backups and membership changes during a CORRUPT alarm.

use etcdops::etcd_files::{Agreement, Manifest};

use super::fault_injection::{At, told};
use super::*;

/// A cluster with two spare hosts in which these members have diverged. The first of them leads, and the alarm names etcd-2.
fn diverged(size: usize, hosts: &[&str]) -> (World, ClusterConfig) {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), size).spare(2).build();
    assert!(world.write());
    for host in hosts.iter().rev() {
        world.corrupt(host);
        world.make_leader(host);
    }
    world.raise_alarm("etcd-2", "CORRUPT");
    world.advance(Duration::from_secs(30));
    (world, cluster)
}

type Setting = (World, ClusterConfig);

fn prepared((world, cluster): &Setting, runbook: &str, parameters: Value) -> PlanResult {
    planned(world, cluster, runbook, &serde_json::from_value(parameters).unwrap())
}

#[track_caller]
fn run(setting: &Setting, runbook: &str, parameters: Value) {
    let plan = prepared(setting, runbook, parameters).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let ending = carried_out(&setting.0, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
}

#[track_caller]
fn assert_refused(setting: &Setting, runbook: &str, parameters: Value, expected: &[&str]) {
    let Err(refusals) = prepared(setting, runbook, parameters) else {
        panic!("{runbook} was planned");
    };
    let refusals = format!("{refusals:?}");
    for text in expected {
        assert!(refusals.contains(text), "{runbook}: {refusals}");
    }
}

fn newest_backup(world: &World) -> Manifest {
    let mut newest = None;
    world.change_backups(|all| newest = all.last().map(|backup| backup.manifest.clone()));
    newest.unwrap()
}

#[test]
fn a_backup_comes_from_the_majority() {
    let setting = diverged(3, &["etcd-1"]);
    setting.0.make_leader("etcd-3");
    run(&setting, "backup", json!({}));
    let manifest = newest_backup(&setting.0);
    assert_eq!((manifest.source.host.as_deref(), manifest.may_have_wrong_data()), (Some("etcd-2"), false));
}

#[test]
fn offline_backup_records_whether_its_member_is_in_the_majority() {
    for (host, agreement) in [("etcd-1", Agreement::Minority), ("etcd-2", Agreement::Majority)] {
        let setting = diverged(3, &["etcd-1"]);
        run(&setting, "backup-offline", json!({ "host": host }));
        assert_eq!(newest_backup(&setting.0).source.agreement, Some(agreement));
    }
}

#[test]
fn changes_that_weaken_the_majority_are_refused() {
    let setting = diverged(3, &["etcd-1"]);
    for (runbook, parameters) in [
        ("remove-member", json!({ "member": "etcd-2" })),
        ("replace-member", json!({ "member": "etcd-2" })),
        ("replace-member", json!({ "member": "etcd-3", "host": "etcd-4" })),
        ("add-member", json!({ "host": "etcd-4" })),
        ("converge", json!({ "members": 5 })),
        ("converge", json!({ "members": 1 })),
    ] {
        assert_refused(&setting, runbook, parameters, &["Diverged: etcd-1", "etcdops replace-member etcd-1"]);
    }
    setting.0.join("etcd-4", true);
    assert_refused(&setting, "promote-member", json!({ "member": "etcd-4" }), &["cannot add a voter"]);
    run(&setting, "remove-member", json!({ "member": "etcd-4" }));
}

#[test]
fn without_a_majority_no_member_changes_and_the_backup_is_suspect() {
    let all_differ = diverged(3, &["etcd-1", "etcd-3"]);
    let tie = diverged(3, &["etcd-1"]);
    tie.0.stop_etcd("etcd-3");
    for setting in [all_differ, tie] {
        for member in ["etcd-1", "etcd-2", "etcd-3"] {
            let expected = ["it is unknown which data is correct", "etcdops alarms"];
            assert_refused(&setting, "replace-member", json!({ "member": member }), &expected);
        }
        run(&setting, "backup", json!({}));
        assert_eq!(newest_backup(&setting.0).source.agreement, Some(Agreement::Unknown));
    }
}

#[test]
fn a_diverged_leader_is_replaced_on_its_own_host_or_on_another() {
    for host in ["etcd-1", "etcd-4"] {
        let setting = diverged(3, &["etcd-1"]);
        run(&setting, "replace-member", json!({ "member": "etcd-1", "host": host }));
        assert_eq!((setting.0.corrupt_hosts(), setting.0.members().len()), (Vec::new(), 3));
        assert!(!newest_backup(&setting.0).may_have_wrong_data());
    }
}

#[test]
fn a_new_member_does_not_receive_the_data_of_a_diverged_leader() {
    for (runbook, parameters) in [("add-member", json!({ "host": "etcd-6" })), ("converge", json!({ "members": 7 }))] {
        let setting = diverged(5, &["etcd-1"]);
        run(&setting, runbook, parameters);
        assert_eq!(setting.0.corrupt_hosts(), ["etcd-1"], "{runbook}");
    }
    let two = diverged(5, &["etcd-1", "etcd-3"]);
    run(&two, "replace-member", json!({ "member": "etcd-3" }));
    assert_eq!(two.0.corrupt_hosts(), ["etcd-1"]);
}

#[test]
fn a_new_member_is_not_started_after_a_diverged_member_has_become_leader() {
    for step in ["joined/add", "joined/start"] {
        let setting = diverged(5, &["etcd-1"]);
        let plan = prepared(&setting, "add-member", json!({ "host": "etcd-6" })).unwrap();
        let (reason, hint) =
            told(&setting.0, &plan, At::Begins(step), |world| world.make_leader("etcd-1")).failed.unwrap();
        assert!(reason.contains("the leader, etcd-1, is not in the majority"), "{reason}");
        assert!(format!("{reason}{hint:?}").contains("etcdops move-leader etcd-2"), "{reason} {hint:?}");
        assert_eq!(setting.0.start_count("etcd-6"), 0);
    }
}

#[test]
fn an_alarm_that_is_raised_during_the_run_stops_the_removal() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    world.corrupt("etcd-1");
    let setting = (world, cluster);
    let plan = prepared(&setting, "remove-member", json!({ "member": "etcd-2" })).unwrap();
    let ended = told(&setting.0, &plan, At::Begins("out/remove"), |world| world.raise_alarm("etcd-2", "CORRUPT"));
    let (reason, hint) = ended.failed.unwrap();
    assert_eq!(hint.as_deref(), Some("etcdops replace-member etcd-1"), "{reason}");
    assert_eq!(setting.0.members().len(), 3);
}

#[test]
fn a_leftover_alarm_or_a_dead_member_does_not_prevent_a_replacement() {
    let agreeing = diverged(3, &[]);
    run(&agreeing, "replace-member", json!({ "member": "etcd-2", "host": "etcd-4" }));
    let one_dead = diverged(3, &[]);
    one_dead.0.stop_etcd("etcd-3");
    one_dead.0.advance(Duration::from_secs(30));
    let expected = ["Not compared: etcd-3", "etcdops replace-member etcd-3"];
    assert_refused(&one_dead, "remove-member", json!({ "member": "etcd-2" }), &expected);
    run(&one_dead, "replace-member", json!({ "member": "etcd-3" }));
}

#[test]
fn a_recovery_from_a_survivor_warns_about_its_data_and_disarms_the_alarm() {
    let setting = diverged(3, &[]);
    setting.0.allow_quorum_loss();
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        setting.0.stop_etcd(host);
    }
    for host in ["etcd-1", "etcd-3"] {
        setting.0.wipe_data(host);
    }
    let plan = prepared(&setting, "recover-from-survivor", json!({})).unwrap();
    assert!(plan.summary.warnings.concat().contains("is suspect. It has a CORRUPT alarm"));
    run(&setting, "recover-from-survivor", json!({}));
    run(&setting, "backup", json!({}));
    assert_eq!(newest_backup(&setting.0).content.alarms, Vec::<String>::new());
}
