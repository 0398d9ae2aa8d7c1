//! The kind of backup, its support by the hosts' tools, and the steps after a partial recovery.

use etcdops::engine::plan::impact::DataLoss;
use etcdops::etcd_files::{Extracted, Form};
use serde_json::{Value, json};

use super::{Asked, V34, V35, afterwards, backed_up, loss};

#[test]
fn plan_warns_of_wal_entries_that_an_extracted_database_lacks() {
    let (world, cluster) = backed_up(V35);
    world.change_backups(|all| {
        all[0].manifest.form = Form::Database;
        all[0].manifest.extracted = Some(Extracted {
            from: "cold".to_owned(),
            applied_entries: 0,
            missing_entries: 3,
            uncertain_entries: 0,
            logical: false,
            ..Extracted::default()
        });
    });
    let told = loss(&Asked::default().planned(&world, &cluster));
    let words = "Check the backup: 3 committed entries in the log of backup cold had not reached its database";
    assert!(told.contains(words), "{told}");
}

#[test]
fn restore_of_an_archive_is_refused_with_a_hint_to_extract_it() {
    let (world, cluster) = backed_up(V35);
    world.change_backups(|all| all[0].manifest.form = Form::DataDir);
    let named = Asked { parameters: json!({"backup": "own", "members": "etcd-1,etcd-2,etcd-3"}), ..Asked::default() };
    let refusal = named.refused(&world, &cluster, "is an archive of a data directory");
    let hint = refusal.hint.unwrap().to_string();
    assert!(hint.contains("etcdops backups extract own"), "{hint}");
}

/// The etcdctl of 3.4.23 cannot raise the revision, and the etcdutl of 3.5.35 can.
#[test]
fn etcdops_builds_the_data_directories_only_if_no_tool_fits() {
    for (version, has_tools, parameters, is_built) in [
        (V35, true, json!({}), false),
        (V34, true, json!({"options": {"raise": false}}), false),
        (V34, true, json!({}), true),
        (V34, true, json!({"options": {"bump": 7}}), true),
        (V35, false, json!({"options": {"raise": false}}), true),
    ] {
        let (world, cluster) = backed_up(version);
        for host in cluster.hosts.iter().filter(|_| !has_tools) {
            world.remove_tools(&host.name);
        }
        let is_raised = parameters != json!({"options": {"raise": false}});
        let plan = Asked { parameters, ..Asked::default() }.planned(&world, &cluster);
        assert_eq!(loss(&plan).contains("The revision is not raised"), !is_raised, "{}", loss(&plan));
        let calls = plan.steps.iter().flat_map(|step| &step.calls).filter(|call| call.action.name == "etcd.restore");
        let built: Vec<bool> = calls.map(|call| call.action.with.get("build") == Some(&json!("own"))).collect();
        assert_eq!(built, [is_built; 3], "{version}, tools: {has_tools}");
    }
}

/// Also who resumes it, or reads of it later, learns what remains.
#[test]
fn survivor_plan_announces_the_restore_that_follows() {
    let (world, cluster) = backed_up(V35);
    for host in ["etcd-2", "etcd-3"] {
        world.stop_etcd(host);
        world.wipe_data(host);
    }
    let then = "etcdops backup && etcdops recover --from-backup --hosts etcd-1";
    let plan = |parameters: Value| {
        let asked = Asked { runbook: "recover-from-survivor", parameters, ..Asked::default() };
        asked.planned(&world, &cluster)
    };
    let first = plan(json!({"then": then}));
    assert!(loss(&first).contains("a second outage"), "{}", loss(&first));
    assert_eq!(first.summary.next_steps.last().unwrap().command.as_deref(), Some(then));
    let whole = plan(json!({}));
    assert!(!loss(&whole).contains("second outage") && afterwards(&whole).contains("Take a backup etcdops backup"));
}

/// `recover --from-copy` offers this as an option that loses nothing.
#[test]
fn a_backup_that_was_just_made_from_a_stopped_member_loses_nothing() {
    let (world, cluster) = backed_up(V35);
    let asked = Asked { parameters: json!({"copy_of": "etcd-1"}), ..Asked::default() };
    let lost = || {
        let plan = asked.planned(&world, &cluster);
        plan.data_loss(&plan.pending_steps(|_| false))
    };
    assert_ne!(lost(), DataLoss::None, "the cluster still takes writes");
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        world.stop_etcd(host);
    }
    assert_eq!(lost(), DataLoss::None);
}

#[test]
fn only_a_copy_whose_wal_etcd_has_applied_loses_no_writes() {
    let (world, cluster) = backed_up(V35);
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        world.stop_etcd(host);
    }
    let planned = |extracted: Extracted| {
        world.change_backups(|all| all[0].manifest.extracted = Some(extracted));
        Asked { parameters: json!({"copy_of": "etcd-1"}), ..Asked::default() }.planned(&world, &cluster)
    };
    let applied = planned(Extracted { applied_entries: 3, applied_by_etcd: true, ..Extracted::default() });
    assert_eq!(applied.summary.data_loss, None);

    let estimated = planned(Extracted { applied_entries: 3, ..Extracted::default() });
    assert_eq!(estimated.summary.data_loss.as_deref(), Some("possibly writes that are only in the WAL"));
    assert!(loss(&estimated).contains("no key history"), "{}", loss(&estimated));
    assert!(planned(Extracted { missing_entries: 3, ..Extracted::default() }).summary.data_loss.is_some());
}

#[test]
fn a_restore_with_authentication_disabled_says_so_and_how_to_enable_it_again() {
    let (world, cluster) = backed_up(V35);
    let disabled = Extracted { auth_disabled: true, ..Extracted::default() };
    world.change_backups(|all| all[0].manifest.extracted = Some(disabled));
    assert!(Asked::default().plan(&world, &cluster).is_err(), "it must be named");
    let plan = Asked { parameters: json!({"backup": "own"}), ..Asked::default() }.planned(&world, &cluster);
    assert!(loss(&plan).contains("accepts any client"), "{}", loss(&plan));
    let steps = afterwards(&plan);
    let first: Vec<&str> = steps.lines().take(3).collect();
    assert!(first[0].ends_with("user passwd root") && first[1].ends_with("auth enable"), "{steps}");
    assert!(first[2].contains("password_file"), "{steps}");
}
