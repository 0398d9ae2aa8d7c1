//! A cluster that Puppet manages, behind slow connections: health checks, debug logging, membership changes, and
//! backups of a stopped member.

#![expect(clippy::disallowed_methods, reason = "tests write files of their own")]

use std::fs;
use std::time::Duration;

use crate::lab::connections::unreachable_members::while_cut_off;
use crate::lab::platforms::chain::run_steps;
use crate::lab::platforms::chain::site::StepContext;
use crate::support::lab::Lab;
use crate::support::wait_until;
use crate::support::writer::Writer;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const LOCK: &str = "/var/cache/puppet/state/agent_disabled.lock";

/// An agent that starts etcd every second unless it is disabled. As in Puppet, a second lock keeps the first reason.
const PUPPET: &str = r#"
mkdir -p /var/cache/puppet/state
cat >/usr/bin/puppet <<'EOF'
#!/bin/sh
lock=/var/cache/puppet/state/agent_disabled.lock
case "$1 $2" in
  "agent --disable") test -e $lock || echo "$3" >$lock ;;
  "agent --enable") rm -f $lock ;;
  "agent --onetime") test -e $lock || systemctl start --no-block etcd ;;
  "config print") echo $lock ;;
esac
EOF
chmod 755 /usr/bin/puppet
systemd-run --quiet --unit=puppet-run --on-active=1s --on-unit-inactive=1s --timer-property=AccuracySec=100ms \
  /usr/bin/puppet agent --onetime
"#;

#[test]
fn procedures_work_on_3_4() {
    let mut context = StepContext::up("wikimedia", &["--etcd", "3.4.23", "--set", "ETCD_ENABLE_V2=true"]);
    follow_the_procedures(&mut context, "3.4.23");
}

#[test]
fn procedures_work_on_3_3() {
    let mut context = StepContext::up("wikimedia umask", &["--etcd", "3.3.25"]);
    run_steps(&mut context, &["init", "replace", "restore", "survivor", "restart"]);
    fs::remove_dir_all(context.lab.bastion().home().join(".config/etcdops")).unwrap();
    follow_the_procedures(&mut context, "3.3.25");
}

/// The procedures were written for etcd 2.2.1. Only the queries and the debug log work there.
#[test]
fn queries_work_and_changes_are_refused_on_2_3() {
    let lab = Lab::up(&["--etcd", "2.3.8", "--tls", "--spare", "1"]);
    lab.etcdops(&["health", "--timeout", "30s"]).assert_output(0, &["3 of 3", "etcd 2.3.8 has no v3 API"]);
    lab.etcdops(&["members"]).assert_output(0, &["leader", "https://etcd-3:2380"]);

    let count_debug_lines = || lab.exec("etcd-2", "journalctl --sync; journalctl -u etcd | grep -c /v2/members; true");
    let logs_requests = || {
        let before = count_debug_lines();
        lab.etcdops(&["members"]).expect_success();
        count_debug_lines() != before
    };
    lab.etcdops(&["debug-log", "on", "etcd-2", "--yes"]).expect_success();
    wait_until("etcd-2 logs requests", logs_requests);
    lab.etcdops(&["logs", "etcd-2"]).assert_output(0, &["/v2/members"]);
    lab.etcdops(&["debug-log", "off", "--yes"]).expect_success();
    wait_until("etcd-2 no longer logs requests", || !logs_requests());

    let changes =
        ["stop etcd-3", "remove-member etcd-3", "add-member etcd-4", "backup --offline etcd-3", "recover --full"];
    for line in changes {
        expect_refusal_of_etcd_2(&lab, line);
    }

    for host in HOSTS {
        lab.exec(host, "systemctl stop etcd");
    }
    let report = lab.etcdops(&["health", "--timeout", "30s"]).assert_output(11, &["by hand"]);
    assert!(!report.contains("database") && !report.contains("etcdops recover"), "{report}");
    for line in ["recover --full", "start etcd-1"] {
        expect_refusal_of_etcd_2(&lab, line);
    }
}

fn expect_refusal_of_etcd_2(lab: &Lab, line: &str) {
    let script = "systemctl show -p InvocationID -p ActiveState etcd; ls -A /var/lib/etcd /etc/systemd/system";
    let read_hosts = || HOSTS.map(|host| lab.exec(host, script));
    let before = read_hosts();

    let arguments: Vec<&str> = line.split(' ').chain(["--yes"]).collect();
    lab.etcdops(&arguments).assert_output(3, &["has etcd 2", "by hand to 3.0 and 3.1"]);
    assert_eq!(read_hosts(), before, "{line}");
}

fn follow_the_procedures(context: &mut StepContext, version: &str) {
    start_with_puppet(context);
    check_health_over_a_slow_connection(context);
    run_steps(context, &["logs", "debug-log"]);

    let writer = Writer::start(&context.lab, version, &HOSTS[..2]);
    stop_and_start_a_member(context);
    remove_and_add_a_member(context);
    writer.end(&context.lab);

    restore_the_backup_of_a_stopped_member(context);
    restore_a_backup_made_with_etcdctl(context);
}

fn read_puppet_locks(context: &StepContext) -> Vec<String> {
    context.on_all(&format!("cat {LOCK} 2>/dev/null; true")).unwrap()
}

fn start_with_puppet(context: &StepContext) {
    context.on_all(PUPPET).unwrap();
    context.etcdops(&["init", "etcd-1", "--yes"]).assert_output(0, &["puppet agent --disable"]);

    let path = context.lab.bastion().home().join(".config/etcdops/etcdops.yaml");
    let freeze = "    freeze: {on: puppet agent --disable etcdops, off: puppet agent --enable}\n    endpoints:";
    fs::write(&path, fs::read_to_string(&path).unwrap().replacen("    endpoints:", freeze, 1)).unwrap();
}

fn check_health_over_a_slow_connection(context: &StepContext) {
    let check = || context.etcdops(&["health", "--timeout", "30s"]);
    let report = while_cut_off(&context.lab, "etcd-2", Duration::from_secs(9), check).assert_output(0, &["3 of 3"]);

    // etcd 3.3 cannot list alarms without a write.
    let report = report.replace("Alarms were not checked", "");
    assert!(!report.contains("--dead") && !report.contains("not checked"), "{report}");
}

fn stop_and_start_a_member(context: &StepContext) {
    context.etcdops(&["stop", "etcd-3", "--yes"]).expect_success();
    assert_eq!(read_puppet_locks(context), ["", "", "etcdops\n"]);
    assert_eq!(context.lab.try_exec("etcd-3", "systemctl is-active etcd").code, Some(3));

    context.etcdops(&["start", "etcd-3", "--yes"]).expect_success();
    assert_eq!(read_puppet_locks(context), ["", "", ""]);
}

fn remove_and_add_a_member(context: &StepContext) {
    context.etcdops(&["remove-member", "etcd-3", "--yes"]).expect_success();
    assert_eq!(context.lab.etcdctl_on("etcd-1", &["member", "list"]).expect_success().lines().count(), 2);

    context.etcdops(&["add-member", "etcd-3", "--yes"]).expect_success();
    context.verify().unwrap();
    assert_eq!(read_puppet_locks(context), ["", "", ""]);
}

/// The offline backup is newer than the snapshot, and an operator has disabled Puppet on its host.
fn restore_the_backup_of_a_stopped_member(context: &mut StepContext) {
    context.etcdops(&["backup", "--yes"]).expect_success();
    for _ in 0..7 {
        context.add_key().unwrap();
    }
    context.verify().unwrap();

    context.lab.exec("etcd-3", "puppet agent --disable 'broken manifest'");
    let backup = context.etcdops(&["backup", "--offline", "etcd-3", "--yes"]);
    backup.assert_output(0, &["Freeze configuration management on etcd-3, then left as it was found"]);
    context.put("/chain/after-the-backup").unwrap();

    context.etcdops(&["recover", "--from-backup", "--yes"]).expect_success();
    context.verify().unwrap();
    assert_eq!(read_puppet_locks(context), ["", "", "broken manifest\n"]);
}

fn restore_a_backup_made_with_etcdctl(context: &StepContext) {
    let lab = &context.lab;
    let v2 = |host: &str, command: &str| {
        lab.try_exec(host, &format!("ETCDCTL_API=2 etcdctl --timeout 30s -C https://{host}:2379 {command}"))
    };
    let data_dir = &context.layout.members[0].data_dir;

    v2("etcd-1", "set /flannel/config kept").expect_success();
    lab.exec("etcd-1", "puppet agent --disable backup && systemctl stop etcd");
    lab.exec("etcd-1", &format!("ETCDCTL_API=2 etcdctl backup --data-dir {data_dir} --backup-dir /srv/backup"));
    lab.exec("etcd-1", "systemctl start etcd && puppet agent --enable");
    wait_until("etcd-1 accepts a write", || v2("etcd-1", "set /flannel/late lost").code == Some(0));

    lab.fetch("etcd-1", "/srv/backup");
    context.etcdops(&["recover", "--from-backup", "./backup", "--accept", "backup", "--yes"]).expect_success();

    for host in HOSTS {
        assert_eq!(v2(host, "ls /flannel").expect_success(), "/flannel/config\n");
    }
    context.etcdops(&["health"]).assert_output(0, &["3 of 3"]);
}
