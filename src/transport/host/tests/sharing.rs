//! Several clusters on one host.

use super::super::ScriptVariables;
use super::super::shell::Scripts;
use super::*;
use crate::host::service;
use crate::op;

/// Names that are similar once characters that a file name must not have are replaced.
const NAMES: [&str; 4] = ["tools.k8s", "tools_k8s", "tools", "tools:k8s"];

fn of_cluster(dir: &Path, name: &str) -> Hosts {
    with_unit(dir, name, name)
}

fn with_unit(dir: &Path, name: &str, unit: &str) -> Hosts {
    let mut config = (*cluster(dir)).clone();
    name.clone_into(&mut config.name);
    unit.clone_into(&mut config.hosts[0].service.unit);
    Hosts::new(Arc::new(config), &Logins::default())
}

#[tokio::test]
async fn clusters_on_one_host_have_their_own_marker_and_fence() {
    let dir = tempfile::tempdir().unwrap();
    let runs = ["aaaa", "bbbb", "cccc", "dddd"].map(|end| marker(&format!("2026-11-20-1304-{end}")));
    let all: Vec<(&str, Hosts, &Marker)> =
        NAMES.iter().zip(&runs).map(|(name, run)| (*name, of_cluster(dir.path(), name), run)).collect();
    let ask = async |hosts: &Hosts, op: HostOp| hosts.perform("h", &op, None, TIMEOUT, &NoProgress).await.unwrap();
    for (_, hosts, run) in &all {
        ask(hosts, write_marker(run, false)).await;
        ask(hosts, op::Fence { last: true }.into()).await;
    }
    crate::base::files::write_private(&dir.path().join("argv"), b"sleep\n60\n").unwrap();
    let start = op::Start { enable: false, unfence: true };
    // The clusters release theirs one by one; those of the others stay.
    for gone in 0..=all.len() {
        for (place, (name, hosts, run)) in all.iter().enumerate() {
            let HostResponse::Leftovers(left) = ask(hosts, op::Leftovers { any_freeze: true }.into()).await else {
                panic!("no leftovers");
            };
            let stands = place >= gone;
            assert_eq!(
                (left.fenced, left.marker.as_ref()),
                (stands, stands.then_some(*run)),
                "{name}, {gone} are gone"
            );
        }
        let Some((_, hosts, _)) = all.get(gone) else { break };
        for other in &runs {
            let op = op::ClearMarker { run: other.run.clone(), attempt: None };
            ask(hosts, op.into()).await;
        }
        ask(hosts, start.clone().into()).await;
    }
    let stop = op::Stop { disable: false, start_again: None };
    ask(&all[0].1, stop.into()).await;
}

#[test]
fn under_systemd_each_cluster_and_unit_has_paths_of_its_own() {
    let mut seen = std::collections::BTreeSet::new();
    for (number, cluster) in NAMES.iter().enumerate() {
        let mut host = Host::named("h");
        host.service.unit = format!("etcd@{number}");
        let scripts = Scripts { host: &host, cluster };
        let op = op::Fence { last: false };
        let script = scripts.build_direct(&op.into(), &ScriptVariables::new()).unwrap();
        let set: Vec<&str> =
            script.text.lines().filter(|line| line.starts_with("cluster=") || line.starts_with("unit=")).collect();
        assert_eq!(set.len(), 2, "{set:?}");
        assert!(set.iter().all(|line| seen.insert((*line).to_owned())), "{set:?} again");
        for path in [
            "fence=${fence:-$root/$cluster.fenced}",
            "fence_conf=/etc/systemd/system/$unit.service.d/zz-etcdops-fence.conf",
        ] {
            assert!(script.text.lines().any(|line| line == path), "no {path}");
        }
        let marker = scripts.build_direct(&op::ReadMarker.into(), &ScriptVariables::new());
        assert!(marker.unwrap().text.contains("marker=$root/$cluster.run\n"));
    }
}

/// One operator has the cluster as `etcd` in the inventory, the other as `prod`, or has only its endpoints.
#[tokio::test]
async fn runs_exclude_each_other_if_inventories_name_one_cluster_differently() {
    let dir = tempfile::tempdir().unwrap();
    let [one, two, neighbour] = [("etcd", "etcd"), ("prod", "etcd"), ("events", "etcd-events")]
        .map(|(name, unit)| with_unit(dir.path(), name, unit));
    let ask = async |hosts: &Hosts, op: HostOp| hosts.perform("h", &op, None, TIMEOUT, &NoProgress).await;
    let of = |run: &str, unit: &str| Marker { unit: Some(unit.to_owned()), ..marker(run) };
    let (first, second) = (of("2026-11-20-1304-aaaa", "etcd"), of("2026-11-20-1304-bbbb", "etcd"));
    ask(&one, write_marker(&first, false)).await.unwrap();
    ask(&neighbour, write_marker(&of("2026-11-20-1304-cccc", "etcd-events"), false)).await.expect("another etcd");

    let refused = ask(&two, write_marker(&second, false)).await.unwrap_err();
    assert!(refused.fault == Fault::Refused && refused.message.contains(first.run.as_str()), "{refused}");
    assert_eq!(ask(&two, op::ReadMarker.into()).await.unwrap(), HostResponse::Marker(Some(first.clone())));
    // The other operator may also give the run up.
    let clear = op::ClearMarker { run: first.run.clone(), attempt: None };
    ask(&two, clear.into()).await.unwrap();
    assert_eq!(ask(&one, op::ReadMarker.into()).await.unwrap(), HostResponse::Marker(None));
    ask(&two, write_marker(&second, false)).await.unwrap();
}

/// The functions for a systemd unit, with another directory in place of /etc/systemd/system, and nothing that a real systemd would do.
#[tokio::test]
async fn a_fence_holds_under_every_name_of_the_cluster() {
    let world = World::new();
    let dir = world.dir.path().join("plain");
    let conf = dir.join("etcd.service.d/zz-etcdops-fence.conf");
    std::fs::create_dir_all(conf.parent().unwrap()).unwrap();
    let fence = dir.join("etcd.fenced");
    write(&fence, "");
    write(&conf, format!("[Unit]\nAssertPathExists=!{}\n", fence.display()));
    let ask = async |call: &str| {
        let script = service::manager_for_kind(ServiceKind::Systemd).script().replace("/etc/systemd/system", "$units");
        let quoted = crate::base::quote::quote(&dir.display().to_string());
        let values = format!("units={quoted}; root=$units unit=etcd cluster=prod enable=no unfence=no");
        let stubs = "systemctl() { [ \"$1\" != show ] || echo LoadState=loaded; }; as_judged() { :; }; disarm_again() { :; }; patient() { :; }\n\
                     put() { echo \"$1 $2\"; }; fail() { echo \"$1 $2\"; exit 1; }; try() { \"$@\"; }; left_behind() { :; }\n";
        // In a shell of its own: the one of the call has functions with the same names.
        let script = crate::base::quote::quote(&format!("{values}\n{script}\n{stubs}\n{call}\n"));
        let query = op::RunQuery { command: Command::Script(format!("sh -c {script}")), become_root: true };
        match world.ask(query.into()).await.unwrap() {
            HostResponse::CommandOutput(RunOutput { stdout, .. }) => stdout,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(ask("op_leftovers").await, "fenced yes\n");
    assert!(ask("op_start").await.starts_with("refused etcd is fenced on this host"));
    assert!(fence.exists());
    ask("unfence=yes; op_start").await;
    assert!(!fence.exists() && !conf.exists());
    assert_eq!(ask("op_leftovers").await, "");
    // Without the file that it names, a fence has no effect: the start removes the rest.
    std::fs::create_dir_all(conf.parent().unwrap()).unwrap();
    write(&conf, format!("[Unit]\nAssertPathExists=!{}\n", fence.display()));
    assert_eq!(ask("op_leftovers").await, "");
    ask("op_start").await;
    assert!(!conf.exists());
}

#[tokio::test]
async fn a_thaw_fails_while_the_check_still_reports_the_freeze() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, flag) = (of_cluster(dir.path(), "a"), dir.path().join("frozen"));
    let change = async |op: HostOp, key: &str| cluster.perform("h", &op, Some(&tag(key)), TIMEOUT, &NoProgress).await;
    change(op::Freeze { warn_after: None }.into(), "freeze").await.unwrap();
    let stuck = dir.path().join("stuck");
    std::fs::create_dir(&stuck).unwrap();
    assert!(change(op::Thaw.into(), "without-effect").await.is_err() && flag.exists());
    std::fs::remove_dir(&stuck).unwrap();
    change(op::Thaw.into(), "again").await.unwrap();
    assert!(!flag.exists(), "the freeze is still ours to end");
}

#[tokio::test]
async fn a_freeze_that_two_clusters_share_ends_with_the_last_of_them() {
    let dir = tempfile::tempdir().unwrap();
    let clusters = [of_cluster(dir.path(), "a"), of_cluster(dir.path(), "b")];
    let is_frozen = || dir.path().join("frozen").exists();
    let change = async |who: usize, op: HostOp, key: &str| {
        let tag = tag(key);
        let done = clusters[who].perform("h", &op, Some(&tag), TIMEOUT, &NoProgress).await;
        assert_eq!(done.unwrap(), HostResponse::Done, "{key}");
    };
    let counts = async |who: usize| {
        clusters[who].perform("h", &op::FreezeCheck.into(), None, TIMEOUT, &NoProgress).await.unwrap()
    };
    let freeze = || op::Freeze { warn_after: None };

    change(0, freeze().into(), "a-1").await;
    assert_eq!(counts(0).await, HostResponse::Frozen(true));
    assert_eq!(counts(1).await, HostResponse::Frozen(false), "not on b's account yet");
    change(1, freeze().into(), "b-1").await;
    assert_eq!(counts(1).await, HostResponse::Frozen(true));
    change(0, op::Thaw.into(), "a-2").await;
    assert!(is_frozen(), "b still works");
    assert_eq!(counts(0).await, HostResponse::Frozen(false), "a has let go of it");
    assert_eq!(counts(1).await, HostResponse::Frozen(true));

    // After a thaw by hand the next freeze of b takes effect again.
    std::fs::remove_file(dir.path().join("frozen")).unwrap();
    assert_eq!(counts(1).await, HostResponse::Frozen(false));
    change(1, freeze().into(), "b-2").await;
    assert!(is_frozen());
    change(1, op::Thaw.into(), "b-3").await;
    assert!(!is_frozen(), "the last one thaws");
    assert_eq!(counts(1).await, HostResponse::Frozen(false));
}
