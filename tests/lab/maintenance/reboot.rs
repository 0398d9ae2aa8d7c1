//! Reboots of real hosts under the standard workload.

use std::fs;

use etcdops::base::files::write_private;

use crate::support::lab::Lab;
use crate::support::runs::{journal, kill_run, run_id, spawn_until_step};
use crate::support::wait_until;
use crate::support::writer::Writer;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn boots(lab: &Lab) -> Vec<String> {
    let boot = "cat /proc/sys/kernel/random/boot_id";
    HOSTS.iter().map(|host| lab.exec(host, boot)).collect()
}

/// A runbook of one's own, made from the built-in one, with less patience. One host switches itself off instead of booting again.
#[test]
fn a_host_that_does_not_come_back_stops_the_reboots_and_resume_continues() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5.35", "--tls"]);
    lab.exec(
        "etcd-2",
        "ln -s /lib/systemd/system/poweroff.target /etc/systemd/system/reboot.target && systemctl daemon-reload",
    );
    let mut writer = Writer::start(&lab, "3.5.35", &HOSTS);
    lab.etcdops(&["runbooks", "new", "rolling-reboot", "--from", "reboot"]).expect_success();
    let own = lab.bastion().home().join(".config/etcdops/runbooks/rolling-reboot.yaml");
    let text = fs::read_to_string(&own).unwrap();
    let step = text.lines().find(|line| line.contains("host.reboot")).expect("the step that reboots");
    let patient = step.replace("id: reboot,", "id: reboot, when: host.name != 'etcd-2',");
    let impatient = step.replace("id: reboot,", "id: power_off, when: host.name == 'etcd-2',").replace("15m", "20s");
    let impatient = text.replace(step, &format!("{patient}\n{impatient}"));
    write_private(&own, impatient.as_bytes()).unwrap();
    let before = boots(&lab);

    a_slow_shutdown_is_requested_once(&lab);

    let stopped = lab.etcdops(&["run", "rolling-reboot", "--set", "hosts=etcd-2,etcd-3", "--yes"]);
    assert_eq!(stopped.code, Some(1), "{stopped:#?}");
    let message = format!("{} {}", stopped.stdout, stopped.stderr);
    let message = message.split_whitespace().collect::<Vec<_>>().join(" ");
    let run = run_id(lab.bastion());
    assert!(message.contains("etcd-2 has not come back yet"), "{message}");
    assert!(message.contains(&format!("etcdops resume {run}")), "{message}");

    lab.exec("etcd-1", "true");
    wait_until("etcd-2 is off", || lab.try_exec("etcd-2", "true").code != Some(0));
    lab.start("etcd-2");
    lab.exec("etcd-2", "rm /etc/systemd/system/reboot.target && systemctl daemon-reload");
    let resumed = lab.etcdops(&["resume", &run, "--yes"]);
    assert_eq!(resumed.code, Some(0), "{resumed:#?}");
    let after = boots(&lab);
    for (host, (one, other)) in HOSTS.iter().zip(before.iter().zip(&after)) {
        assert_ne!(one, other, "{host} has not booted again");
    }
    wait_until("the cluster is healthy", || lab.etcdops(&["health"]).code == Some(0));
    a_resumed_restart_waits_for_systemd(&lab);
    writer.assert_failures_in_a_row(6);
    writer.end(&lab);
}

/// The number of calls that the newest run has made for a step.
fn calls(lab: &Lab, step: &str) -> usize {
    let journal = fs::read_to_string(journal(lab.bastion()).unwrap()).unwrap();
    journal.matches(&format!(r#""call-started":{{"step":"{step}""#)).count()
}

/// The watcher starts on etcd-1, which therefore stays reachable for some seconds of its shutdown. The shutdown kills the request before it
/// exits about every second time, and always with this slow `systemctl`.
fn a_slow_shutdown_is_requested_once(lab: &Lab) {
    lab.exec(
        "etcd-1",
        r#"printf '%s\n' '#!/bin/sh' '/bin/systemctl "$@" || exit' '[ "$1" != reboot ] || sleep 3' >/usr/local/bin/systemctl
           chmod +x /usr/local/bin/systemctl"#,
    );
    lab.etcdops(&["reboot", "etcd-1", "--yes"]).expect_success();
    assert_eq!(calls(lab, "each[etcd-1]/reboot"), 1);
}

/// The run is killed while etcd is stopping. A second restart would stop the new process, and look like a crash.
fn a_resumed_restart_waits_for_systemd(lab: &Lab) {
    lab.exec(
        "etcd-3",
        "mkdir -p /etc/systemd/system/etcd.service.d
         printf '[Service]\\nExecStop=/bin/sleep 6\\n' >/etc/systemd/system/etcd.service.d/slow-stop.conf
         systemctl daemon-reload",
    );
    let run = spawn_until_step(lab.bastion(), &["debug-log", "on", "etcd-3", "--yes"], "/restart");
    wait_until("etcd is stopping", || lab.exec("etcd-3", "systemctl show -P ActiveState etcd") == "deactivating\n");
    kill_run(run);
    lab.etcdops(&["resume", "--yes"]).expect_success();
    assert_eq!(calls(lab, "each[etcd-3]/rolling/restart"), 1);
    let environment = lab.exec("etcd-3", "tr '\\0' '\\n' </proc/$(systemctl show -P MainPID etcd)/environ");
    assert!(environment.contains("ETCD_LOG_LEVEL=debug"), "{environment}");
}

/// `health` reports exactly this problem, `config check` shows it, and `reboot` changes nothing.
#[track_caller]
fn assert_reboot_refused(lab: &Lab, code: &str, cause: &str) {
    let state = || lab.exec("etcd-1", "cat /proc/sys/kernel/random/boot_id; systemctl show -P MainPID etcd");
    let before = state();
    assert_eq!(lab.problem_codes(), [code]);
    let checked = lab.etcdops(&["config", "check", "-o", "json", "--timeout", "30s"]).expect_success();
    assert!(checked.contains(cause), "{checked}");
    let refused = lab.etcdops(&["reboot", "etcd-1", "--yes", "-v", "--timeout", "30s"]);
    assert!(refused.code == Some(3) && refused.stderr.contains("next_boot"), "{refused:#?}");
    assert_eq!(state(), before);
}

#[test]
fn a_reboot_is_refused_until_the_member_would_come_back_with_its_data() {
    const DATA: &str = "/var/lib/etcd/default";
    let lab = Lab::up(&["--members", "1", "--no-start"]);
    let on_host = |script: &str| lab.exec("etcd-1", script);
    let run =
        |words: &[&str]| lab.etcdops(&[words, &["etcd-1", "--yes", "--timeout", "60s"]].concat()).expect_success();
    let fstab = |line: &str| on_host(&format!("echo '{line}' >/etc/fstab"));
    let refused = |cause| assert_reboot_refused(&lab, "data-not-persistent", cause);
    on_host(&format!("install -d -o etcd /srv/disk; mount --bind /srv/disk {DATA}; systemctl enable --now etcd"));
    lab.etcdctl(&["put", "kept", "yes"]);
    refused("is not mounted at boot");
    run(&["restart"]);
    fstab(&format!("/srv/disk {DATA} none bind,noauto"));
    refused("is not mounted at boot");
    fstab(&format!("/srv/other {DATA} none bind"));
    refused("another source");
    fstab(&format!("/srv/disk {DATA}/ none bind"));
    assert_eq!(lab.problem_codes(), [""; 0]);

    on_host(&format!(
        "systemctl stop etcd; mv {DATA}/member/wal /dev/shm/wal
         echo ETCD_WAL_DIR=/dev/shm/wal >>/etc/default/etcd; systemctl start etcd"
    ));
    refused("is in memory");
    on_host(&format!(
        "systemctl stop etcd; mv /dev/shm/wal {DATA}/member/wal; sed -i '$d' /etc/default/etcd
         systemctl disable etcd; systemctl enable --runtime --now etcd"
    ));
    assert_reboot_refused(&lab, "service-not-enabled", "etcd.service is not enabled");

    // The run starts a disabled unit itself.
    on_host("systemctl disable --runtime etcd");
    run(&["reboot"]);
    assert!(lab.newest_backup().ends_with("before-reboot"));
    assert_eq!(lab.problem_codes(), ["service-not-enabled"]);

    // etcdops cannot know that this unit mounts the volume. It also pulls in the disabled etcd.
    on_host(&format!(
        "printf '%s\\n' [Unit] Wants=etcd.service Before=etcd.service [Service] Type=oneshot \
           'ExecStart=mount --bind /srv/disk {DATA}' [Install] WantedBy=multi-user.target >/etc/systemd/system/disk.service
         : >/etc/fstab; systemctl enable disk"
    ));
    refused("is not mounted at boot");
    let backup = lab.newest_backup();
    run(&["reboot", "--accept", "next_boot", "--no-backup"]);
    assert_eq!(lab.newest_backup(), backup);
    assert_eq!(lab.etcdctl(&["get", "kept", "--print-value-only"]), "yes\n");
}
