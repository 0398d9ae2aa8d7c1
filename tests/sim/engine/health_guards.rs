//! The findings of `health` guard every plan, and never refuse their own repair.

use etcdops::engine::plan::request::Refusal;
use etcdops::findings::{Effect, Outcome};
use etcdops::observe::Depth;
use etcdops::procedures::health::examine::{self, examine};
use etcdops::procedures::health::verdict::Health;

use super::fault_injection::{At, is_done, told};
use super::*;
use crate::world::DataFile;

const ENV: &str = "/etc/default/etcd";

type Setting = (World, ClusterConfig);
type Fault = (&'static str, fn(&World));

/// Faults on etcd-2 that leave the cluster serving.
const FAULTS: &[Fault] = &[
    ("none", |_| {}),
    ("link between followers", |world| world.partition_hosts("etcd-2", "etcd-3")),
    ("link to the leader", |world| world.partition_hosts("etcd-2", "etcd-1")),
    ("isolated", |world| world.isolate_from_peers("etcd-2")),
    ("stopped", |world| world.stop_etcd("etcd-2")),
    ("powered off", |world| world.power_off("etcd-2")),
    ("sudo refused", |world| world.allow_sudo("etcd-2", false)),
    ("disk full", |world| world.fill_disk("etcd-2")),
    ("force-new-cluster", |world| world.configure_force_new_cluster("etcd-2", true)),
    ("data-dir changed", |world| add_setting(world, "ETCD_DATA_DIR=/srv/etcd")),
    ("peer port changed", |world| {
        add_setting(world, "ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2390");
        add_setting(world, "ETCD_INITIAL_ADVERTISE_PEER_URLS=http://etcd-2:2390");
    }),
    ("peer scheme changed", |world| world.switch_peer_listener_to_https("etcd-2")),
    ("WAL deleted", |world| world.delete_data_file("etcd-2", DataFile::Wal)),
    ("database deleted", |world| world.delete_data_file("etcd-2", DataFile::Database)),
    ("diverged", |world| {
        world.corrupt("etcd-2");
        world.raise_alarm("etcd-2", "CORRUPT");
    }),
];

fn add_setting(world: &World, line: &str) {
    world.write_file("etcd-2", ENV, &(world.read_file("etcd-2", ENV).unwrap() + line + "\n"));
}

fn with_fault(size: usize, fault: fn(&World)) -> Setting {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), size).spare(1).build();
    assert!(world.write());
    world.make_leader("etcd-1");
    fault(&world);
    world.advance(Duration::from_secs(30));
    (world, cluster)
}

fn health((world, cluster): &Setting) -> Health {
    let request = examine::Request::new(Span::seconds(10), Depth::Thorough);
    world.drive(examine(cluster, world, request)).unwrap().health
}

fn plan((world, cluster): &Setting, runbook: &str, parameters: Value, accept: &[&str]) -> PlanResult {
    let accept: Vec<String> = accept.iter().map(|name| (*name).to_owned()).collect();
    accepting(world, cluster, (runbook, &serde_json::from_value(parameters).unwrap()), &accept)
}

#[track_caller]
fn refusal(setting: &Setting, runbook: &str, parameters: Value) -> Refusal {
    let mut refusals = plan(setting, runbook, parameters, &[]).err().unwrap_or_else(|| panic!("{runbook} is planned"));
    assert_eq!((refusals.len(), setting.0.change_count()), (1, 0), "{runbook}: {refusals:#?}");
    refusals.remove(0)
}

#[track_caller]
fn run(world: &World, plan: PlanResult) {
    let plan = plan.unwrap_or_else(|reason| panic!("{reason:#?}"));
    let ending = carried_out(world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

/// A stop that is planned is harmless. A stop that is refused has a reason that `health` shows too.
fn assert_agreement(name: &str, setting: &Setting, health: &Health, host: &str) {
    let own = health.report.results.iter().filter(|result| result.concerns(host));
    let mut own = own.filter_map(|result| match &result.outcome {
        Outcome::Failed(problem) => Some(problem),
        Outcome::Passed | Outcome::NotChecked(_) => None,
    });
    let fatal = own.find(|problem| matches!(problem.code.effect(), Effect::PreventsStart(_) | Effect::StopLosesData));
    let was_up = setting.0.model().on_host(host).is_some_and(|member| member.up);
    let is_reachable = host != "etcd-2" || !["powered off", "sudo refused"].contains(&name);
    let is_full = host == "etcd-2" && name == "disk full";
    match (plan(setting, "stop", json!({ "hosts": host }), &[]), fatal.filter(|_| was_up)) {
        (Ok(_), Some(problem)) => panic!("{name}: the stop of {host} is planned despite {problem:?}"),
        // No `--accept` gets a run past its lock, so that refusal hides the guard's.
        (Err(refusals), Some(problem)) if is_full => {
            let [refusal] = refusals.as_slice() else { panic!("{name}: {refusals:#?}") };
            for text in [&refusal.reason, &problem.text] {
                assert!(text.contains("is full"), "{name}: {text}");
            }
            assert_eq!(refusal.accept, None, "{name}");
        }
        (Err(refusals), Some(problem)) => {
            let same: Vec<&Refusal> = refusals.iter().filter(|refusal| refusal.reason == problem.text).collect();
            assert_eq!(same.len(), 1, "{name}: {refusals:#?}");
            assert_eq!(same[0].hint.as_ref(), Some(&problem.hint), "{name}");
            assert!(same[0].accept.is_some(), "{name}");
        }
        (Err(refusals), None) => {
            assert!(health.quorum.tolerates == 0 || !is_reachable, "{name}: {host} can be lost: {refusals:#?}");
        }
        (Ok(_), None) => {
            let world = setting.0.fork();
            world.stop_etcd(host);
            world.advance(Duration::from_secs(30));
            assert!(world.write(), "{name}: the cluster has no quorum without {host}");
        }
    }
}

#[test]
fn health_and_the_guards_agree_on_every_stop() {
    for size in [3, 5] {
        for (name, fault) in FAULTS {
            let setting = with_fault(size, *fault);
            let health = health(&setting);
            for number in 1..=3 {
                assert_agreement(name, &setting, &health, &format!("etcd-{number}"));
            }
        }
    }
}

#[test]
fn a_changed_peer_scheme_refuses_a_restart_once() {
    let setting = with_fault(3, |world| world.switch_peer_listener_to_https("etcd-2"));
    let refusal = refusal(&setting, "restart", json!({ "hosts": "etcd-1,etcd-2,etcd-3" }));
    assert!(refusal.reason.contains("the other members connect to http://etcd-2:2380"), "{refusal:?}");
}

#[test]
fn database_without_a_wal_is_not_reported_as_empty() {
    let setting = with_fault(3, |world| {
        world.delete_data_file("etcd-2", DataFile::Wal);
        world.stop_etcd("etcd-2");
        world.start_etcd("etcd-2");
    });
    let refusal = refusal(&setting, "start", json!({ "hosts": "etcd-2" }));
    for text in [refusal.reason, health(&setting).problems()[0].text.clone()] {
        assert!(text.contains("has a database but no WAL"), "{text}");
    }
}

#[test]
fn cut_link_refuses_every_outage_of_the_third_member() {
    let setting = with_fault(3, |world| world.partition_hosts("etcd-2", "etcd-3"));
    for (runbook, parameters) in [
        ("stop", json!({ "hosts": "etcd-1" })),
        // The leader comes last, so the whole plan must be checked.
        ("restart", json!({ "hosts": "etcd-1,etcd-2,etcd-3" })),
        ("reboot", json!({ "hosts": "etcd-1" })),
        ("debug-log-on", json!({})),
        ("backup-offline", json!({ "host": "etcd-1" })),
        ("remove-member", json!({ "member": "etcd-1" })),
        ("defrag", json!({ "min_gain": 0 })),
    ] {
        let refusal = refusal(&setting, runbook, parameters);
        assert!(refusal.reason.contains("without etcd-1, because etcd-2 and etcd-3 cannot reach"), "{refusal:?}");
        assert_eq!(refusal.accept.as_deref(), Some("peers"), "{runbook}");
    }
    let overridden = plan(&setting, "stop", json!({ "hosts": "etcd-1" }), &["peers"]).unwrap();
    assert_eq!(overridden.accepted, ["peers"]);
    plan(&setting, "stop", json!({ "hosts": "etcd-1,etcd-2,etcd-3" }), &["quorum"]).unwrap();
    let harmless = plan(&setting, "stop", json!({ "hosts": "etcd-3" }), &[]);
    assert!(harmless.as_ref().is_ok_and(|plan| plan.summary.warnings.concat().contains("etcd-2")), "{harmless:#?}");
    run(&setting.0, harmless);
}

#[test]
fn a_link_that_is_cut_during_the_run_stops_it_before_the_next_restart() {
    let setting = with_fault(3, |_| {});
    let plan = plan(&setting, "restart", json!({ "hosts": "etcd-2" }), &[]).unwrap();
    setting.0.make_leader("etcd-2");
    setting.0.partition_hosts("etcd-1", "etcd-3");
    let starts = setting.0.start_count("etcd-2");
    let ended = told(&setting.0, &plan, At::Begins("restart"), |world| world.make_leader("etcd-2"));
    let (reason, _) = ended.failed.unwrap();
    assert!(reason.contains("etcd-1 and etcd-3 cannot reach each other"), "{reason}");
    assert_eq!(setting.0.start_count("etcd-2"), starts);
}

/// A cluster without quorum, and the plan to stop etcd-3.
fn plan_stop_without_quorum() -> (World, Box<Plan>) {
    let setting = with_fault(3, |world| {
        world.isolate_from_peers("etcd-1");
        world.isolate_from_peers("etcd-2");
    });
    let plan = plan(&setting, "stop", json!({ "hosts": "etcd-3" }), &[]).unwrap();
    (setting.0, plan)
}

#[test]
fn members_that_return_after_the_plan_do_not_block_a_stop() {
    let (world, plan) = plan_stop_without_quorum();
    let ended = told(&world, &plan, At::Begins("stop"), |world| {
        world.heal_all();
        world.advance(Duration::from_secs(30));
    });

    is_done(&ended);
    assert_eq!(world.model().healthy_voters(), 2);
}

#[test]
fn the_links_of_members_that_return_after_the_plan_are_tested() {
    let (world, plan) = plan_stop_without_quorum();
    let ended = told(&world, &plan, At::Begins("stop"), |world| {
        world.heal_all();
        world.advance(Duration::from_secs(30));
        world.block_new_connections("etcd-1", "etcd-2");
    });

    let (reason, _) = ended.failed.unwrap();
    assert!(reason.contains("etcd-1 cannot reach etcd-2"), "{reason}");
    assert_eq!(world.model().healthy_voters(), 3);
}

#[test]
fn links_that_cannot_be_tested_refuse_a_stop_but_not_a_backup() {
    let setting = with_fault(3, |world| {
        for host in ["etcd-2", "etcd-3"] {
            world.allow_sudo(host, false);
        }
    });
    let refusal = refusal(&setting, "restart", json!({ "hosts": "etcd-1" }));
    assert!(refusal.reason.starts_with("Not checked: peer connections between etcd-2 and etcd-3"), "{refusal:?}");
    assert_eq!(refusal.accept.as_deref(), Some("peers"));
    setting.0.allow_sudo("etcd-1", false);
    let backup = plan(&setting, "backup", json!({}), &[]);
    assert!(backup.as_ref().is_ok_and(|plan| plan.summary.warnings.is_empty()), "{backup:#?}");
    run(&setting.0, backup);
}

#[test]
fn an_unreachable_host_is_reported_once_and_cannot_be_overridden() {
    let setting = with_fault(5, |world| world.power_off("etcd-2"));
    for runbook in ["start", "restart", "stop"] {
        let refusal = refusal(&setting, runbook, json!({ "hosts": "etcd-2" }));
        assert!(refusal.reason.starts_with("failed to access etcd-2"), "{refusal:?}");
        assert_eq!(refusal.accept, None);
    }
}

#[test]
fn a_member_that_cannot_start_again_can_be_replaced_and_does_not_block_the_others() {
    let setting = with_fault(3, |world| add_setting(world, "ETCD_DATA_DIR=/srv/etcd"));
    for (runbook, parameters) in [
        ("stop", json!({ "hosts": "etcd-2" })),
        ("restart", json!({ "hosts": "etcd-2" })),
        ("debug-log-on", json!({ "hosts": "etcd-2" })),
    ] {
        assert_eq!(refusal(&setting, runbook, parameters).accept.as_deref(), Some("next_start"), "{runbook}");
    }
    let world = setting.0.fork();
    run(&world, plan(&setting, "stop", json!({ "hosts": "etcd-2" }), &["next_start"]));
    let all = plan(&setting, "stop", json!({ "hosts": "etcd-1,etcd-2,etcd-3" }), &["quorum"]).unwrap();
    assert!(all.summary.warnings.concat().contains("ETCD_DATA_DIR=/srv/etcd"), "{:?}", all.summary);
    run(&setting.0, plan(&setting, "restart", json!({ "hosts": "etcd-3" }), &[]));
    run(&setting.0, plan(&setting, "replace-member", json!({ "member": "etcd-2", "host": "etcd-4" }), &[]));
}

#[test]
fn clusters_of_one_and_two_need_no_further_override() {
    for (size, accept) in [(1, &[][..]), (2, &["quorum"][..])] {
        let setting = with_fault(size, |_| {});
        setting.0.allow_quorum_loss();
        for runbook in ["restart", "stop"] {
            let plan = plan(&setting, runbook, json!({ "hosts": "etcd-1" }), accept);
            assert!(plan.as_ref().is_ok_and(|plan| plan.summary.warnings.is_empty()), "{plan:#?}");
            run(&setting.0, plan);
        }
    }
}

#[test]
fn a_snapshot_of_a_split_cluster_is_taken_with_a_warning_and_marked() {
    let setting = with_fault(3, |world| {
        world.stop_etcd("etcd-2");
        world.wipe_data("etcd-2");
        add_setting(world, "ETCD_INITIAL_CLUSTER=etcd-2=http://etcd-2:2380\nETCD_INITIAL_CLUSTER_STATE=new");
        world.start_etcd("etcd-2");
    });
    let plan = plan(&setting, "backup", json!({}), &[]).unwrap();
    assert!(plan.summary.warnings.concat().contains("etcd-2 has become a separate cluster"), "{:?}", plan.summary);
    let ending = carried_out(&setting.0, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    setting.0.change_backups(|all| assert!(all.last().unwrap().manifest.may_have_wrong_data()));
}

#[test]
fn unreadable_settings_give_one_warning() {
    let setting = with_fault(3, |world| add_setting(world, "export ETCD_HEARTBEAT_INTERVAL=100"));
    for runbook in ["stop", "restart", "start"] {
        let warnings = plan(&setting, runbook, json!({ "hosts": "etcd-2" }), &[]).unwrap().summary.warnings;
        assert_eq!(warnings.len(), 1, "{runbook}: {warnings:?}");
        assert!(warnings[0].starts_with("Not checked: configuration of etcd-2 ("), "{warnings:?}");
    }
}

#[test]
fn mount_missing_from_fstab_refuses_only_the_reboot_of_its_host() {
    let setting = with_fault(3, |world| world.remove_from_fstab("etcd-2"));
    let refused = || refusal(&setting, "reboot", json!({ "hosts": "etcd-2" })).accept;
    assert_eq!(refused().as_deref(), Some("next_boot"));
    assert!(plan(&setting, "reboot", json!({ "hosts": "etcd-2" }), &["next_boot"]).is_ok());
    assert!(plan(&setting, "reboot", json!({ "hosts": "etcd-3" }), &[]).is_ok());
    assert!(plan(&setting, "restart", json!({ "hosts": "etcd-2" }), &[]).is_ok());
    setting.0.stop_etcd("etcd-2");
    assert_eq!(refused().as_deref(), Some("next_boot"));
}
