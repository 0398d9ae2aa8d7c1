//! Units as installers write them: working directories, templates, restart loops, and tools off the PATH.

use crate::support::lab::{Finished, Lab};
use crate::support::membership::{change, names};
use crate::support::runs::run_id;
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
/// The name of etcd-3 in the inventory of a layout.
const THIRD: &str = "10.77.0.13";
const DROP_INS: &str = "/etc/systemd/system/etcd@main.service.d";

/// The whole output on one line.
fn said(ended: &Finished) -> String {
    format!("{} {}", ended.stdout, ended.stderr).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn assert_ends(ended: &Finished, code: i32, words: &str) {
    assert_eq!(ended.code, Some(code), "{ended:#?}");
    assert!(said(ended).contains(words), "{words}: {ended:#?}");
}

#[track_caller]
fn assert_fails_early(ended: &Finished, reason: &str) {
    assert_ends(ended, 1, reason);
    assert!(!said(ended).contains("timed out"), "{ended:#?}");
}

#[track_caller]
fn assert_key_is_on_all_members(lab: &Lab) {
    for host in HOSTS {
        assert_eq!(
            lab.etcdctl_on(host, &["get", "kept", "--print-value-only"]).expect_success().trim(),
            "yes",
            "{host}"
        );
    }
}

fn add_drop_in(lab: &Lab, name: &str, lines: &str) {
    let write = format!("mkdir -p {DROP_INS}; printf '%s\\n' {lines} >{DROP_INS}/{name}.conf; systemctl daemon-reload");
    lab.exec("etcd-3", &write);
}

#[test]
fn an_instance_in_a_restart_loop_is_replaced_after_its_directories_were_removed() {
    let lab = Lab::up(&["--layout", "two-instances"]);
    lab.etcdctl_on("etcd-1", &["put", "kept", "yes"]).expect_success();
    let name_unit = r#"echo '    service: {unit: etcd@main}' >>"$ETCDOPS_CONFIG""#;
    Finished::from(lab.bastion().command("sh", &["-c", name_unit]).output().unwrap()).expect_success();
    let shared = "cat /etc/systemd/system/etcd@.service /etc/etcd/events.env; systemctl show -P MainPID etcd@events";
    let before = lab.exec("etcd-3", shared);
    add_drop_in(
        &lab,
        "paths",
        "[Unit] StartLimitIntervalSec=0 [Service] RestartSec=1 WorkingDirectory=/var/lib/etcd/%i ReadWritePaths=/srv/spool/%i",
    );
    lab.exec("etcd-3", "systemctl stop etcd@main; rm -r /var/lib/etcd/main; systemctl start --no-block etcd@main");
    wait_until("etcd is in a restart loop", || lab.exec("etcd-3", "systemctl show -P NRestarts etcd@main") != "0\n");

    lab.exec("etcd-3", "echo '/dev/gone /var/lib/etcd/main ext4 nofail 0 0' >/etc/fstab");
    let refused = lab.etcdops(&["replace-member", "etcd-3", "--no-backup", "--yes"]);
    assert_ends(&refused, 3, "mount /var/lib/etcd/main");
    lab.exec("etcd-3", "test ! -e /var/lib/etcd/main && : >/etc/fstab");
    assert_eq!(names(&lab), HOSTS);

    let done = change(&lab, &["replace-member", "etcd-3"]);
    assert!(!said(&done).contains("may still be alive"), "{done:#?}");
    let created = lab.exec("etcd-3", "stat -c '%U:%G %a' /var/lib/etcd/main /srv/spool /srv/spool/main");
    assert_eq!(created, "etcd:etcd 700\nroot:root 755\netcd:etcd 700\n");
    assert_eq!(lab.exec("etcd-3", shared), before);
    assert_key_is_on_all_members(&lab);

    lab.exec("etcd-3", "systemctl stop etcd@main");
    add_drop_in(&lab, "fault", "[Unit] ConditionPathExists=/gone");
    assert_fails_early(&lab.etcdops(&["start", THIRD, "--yes"]), "ConditionPathExists=/gone");
    let resume = || lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]);
    add_drop_in(&lab, "fault", "[Service] ReadOnlyPaths=/gone");
    assert_fails_early(&resume(), "226/NAMESPACE");
    add_drop_in(&lab, "fault", "[Service]");
    resume().expect_success();
    assert_key_is_on_all_members(&lab);
}

#[test]
fn both_recoveries_work_with_the_default_data_directory() {
    let lab = Lab::up(&["--layout", "moved"]);
    lab.etcdctl_on("etcd-1", &["put", "kept", "yes"]).expect_success();
    lab.etcdops(&["backup", "--yes"]).expect_success();
    for host in HOSTS {
        lab.exec(host, "systemctl stop etcd; rm -r /var/lib/etcd /srv/big");
    }
    lab.etcdops(&["recover", "--from-backup", "--yes"]).expect_success();
    assert_key_is_on_all_members(&lab);
    for host in ["etcd-1", "etcd-3"] {
        assert_eq!(lab.exec(host, "stat -c '%U %a' /var/lib/etcd"), "etcd 700\n");
        lab.exec(host, "systemctl stop etcd; rm -r /var/lib/etcd; systemctl start --no-block etcd");
    }
    wait_until("the leader is forgotten", || {
        lab.etcdops(&["recover", "--force-new-cluster", "--plan"]).code == Some(0)
    });
    lab.etcdops(&["recover", "--force-new-cluster", "--yes"]).expect_success();
    assert_key_is_on_all_members(&lab);
    assert_eq!(lab.exec("etcd-3", "stat -c '%U %a' /var/lib/etcd /var/lib/etcd/etcd-3.etcd"), "etcd 700\netcd 700\n");
}

#[test]
fn tools_off_the_path_are_used_and_uploads_run_despite_noexec() {
    let options = ["--layout", "kubeasz", "--etcd", "3.5.30", "--condition", "noexec-var", "--condition", "no-curl"];
    let lab = Lab::up(&[&options[..], &["--disk-mb", "1000"]].concat());
    lab.etcdctl_on("etcd-1", &["put", "kept", "yes"]).expect_success();
    lab.etcdops(&["debug-log", "on", THIRD, "--for", "15s", "--yes"]).expect_success();
    let is_reverted = || lab.try_exec("etcd-3", "test -e /run/etcdops/etcd/debug-log.lease").code == Some(1);
    wait_until("the host has turned debug logging off", is_reverted);
    wait_until("the cluster is healthy", || lab.etcdops(&["health"]).code == Some(0));

    lab.etcdops(&["backup", "--yes"]).expect_success();
    for host in HOSTS {
        lab.exec(host, "systemctl stop etcd; rm -r /var/lib/etcd");
    }
    assert_ends(&lab.etcdops(&["recover", "--from-backup", "--yes", "-v"]), 0, "restored with etcdutl");
    assert_key_is_on_all_members(&lab);

    lab.etcdops(&["upgrade", "--to", "3.5.35", "--binaries", &crate::lab::upgrade::rolling::programs(), "--yes"])
        .expect_success();
    let installed = lab.exec("etcd-2", "/opt/kube/bin/etcdutl version; ls -d /root/etcdops-exec.* 2>/dev/null; true");
    assert!(installed.contains("3.5.35") && !installed.contains("etcdops-exec"), "{installed}");
    assert_key_is_on_all_members(&lab);
}
