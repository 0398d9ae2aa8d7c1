//! Faults that a running etcd does not notice: `health` names them, `restart` refuses, and the hints fix them.

use serde_json::Value;

use crate::support::lab::Lab;
use crate::support::wait_until;

const DATA: &str = "/var/lib/etcd/default";

fn problems(lab: &Lab) -> Vec<Value> {
    let health = lab.etcdops(&["health", "--timeout", "30s", "-o", "json"]);
    let document: Value = serde_json::from_str(&health.stdout).unwrap();
    document["problems"].as_array().unwrap().clone()
}

/// The hint of the problem with this code and this text.
#[track_caller]
fn hint(problems: &[Value], code: &str, part: &str) -> String {
    let is_it = |problem: &&Value| problem["code"] == code && problem["text"].as_str().unwrap().contains(part);
    let found = problems.iter().find(is_it).unwrap_or_else(|| panic!("no {code} with `{part}`: {problems:#?}"));
    found["hint"].as_str().unwrap().to_owned()
}

/// Runs the shell command in the first line of a hint.
fn follow(lab: &Lab, host: &str, hint: &str) {
    lab.exec(host, hint.lines().next().unwrap().strip_prefix(&format!("On {host}: ")).unwrap());
}

fn processes(lab: &Lab) -> [String; 3] {
    ["etcd-1", "etcd-2", "etcd-3"].map(|host| lab.exec(host, "systemctl show -P MainPID etcd"))
}

fn assert_restart_refused(lab: &Lab, hosts: &[&str]) {
    let before = processes(lab);
    let done = lab.etcdops(&[&["restart", "--yes", "--timeout", "30s"], hosts].concat());
    assert_eq!(done.code, Some(3), "{done:#?}");
    assert_eq!(processes(lab), before);
}

#[test]
fn faults_that_show_only_at_the_next_start_are_found_and_fixed() {
    let lab = Lab::up(&["--members", "3", "--tls", "--settled"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    changed_settings_and_files(&lab);
    started_by_hand(&lab);
    deleted_files(&lab);
    assert_eq!(problems(&lab), Vec::<Value>::new());
    assert_eq!(lab.etcdctl(&["get", "kept", "--print-value-only"]).trim(), "yes");
}

fn changed_settings_and_files(lab: &Lab) {
    lab.exec(
        "etcd-1",
        "cp /etc/default/etcd /root/etcd; sed -i '/LISTEN_PEER/s/https/http/' /etc/default/etcd
        echo DAEMON_ARGS=--no-such-flag=1 >>/etc/default/etcd",
    );
    // Without a daemon-reload.
    lab.exec(
        "etcd-2",
        "cd /etc/systemd/system; mkdir -p etcd.service.d; printf '%s\\n' [Service] ExecStartPre=/opt/gone \
         WorkingDirectory=/srv/gone Environment=ETCD_LOG_OUTPUTS=/var/log/gone/etcd.log \
         Environment=ETCD_LISTEN_METRICS_URLS=http://0.0.0.0:22 >etcd.service.d/new.conf",
    );
    lab.exec("etcd-3", "chown root: /etc/etcd/pki/server.key");
    let found = problems(lab);
    for part in [
        "the other members connect to https://etcd-1:2380",
        "--no-such-flag",
        "/opt/gone is missing",
        "/srv/gone is missing",
        "missing directory /var/log/gone",
        "another process listens on port 22",
    ] {
        hint(&found, "next-start-unsafe", part);
    }
    assert_eq!(lab.etcdops(&["certs"]).code, Some(10));
    follow(lab, "etcd-3", &hint(&found, "tls-failed", "server.key"));
    lab.exec("etcd-2", "rm /etc/systemd/system/etcd.service.d/new.conf");
    lab.exec("etcd-1", "sed -i /no-such-flag/d /etc/default/etcd");
    assert_restart_refused(lab, &["etcd-1", "etcd-2", "etcd-3"]);
    lab.exec("etcd-1", "cp /root/etcd /etc/default/etcd");
}

/// The process runs as root, and with another setting than the other members.
fn started_by_hand(lab: &Lab) {
    lab.exec(
        "etcd-3",
        "systemctl stop etcd; chown -R root: /var/lib/etcd; echo ETCD_MAX_TXN_OPS=256 >>/etc/default/etcd
        set -a; . /etc/default/etcd; setsid etcd >/root/log 2>&1 </dev/null &",
    );
    wait_until("etcd-3 serves", || lab.try_exec("etcd-3", "grep -q 'ready to serve' /root/log").code == Some(0));
    follow(lab, "etcd-3", &hint(&problems(lab), "member-outside-unit", "runs as root outside the unit"));
    follow(lab, "etcd-3", &hint(&problems(lab), "member-cannot-start", "below /var/lib/etcd,"));
    lab.exec("etcd-3", &format!("mount --bind {DATA} {DATA}; mount -o remount,bind,ro {DATA}"));
    let cure = hint(&problems(lab), "member-cannot-start", "is on a read-only file system");
    assert!(cure.contains(&format!("mount -o remount,rw {DATA}")), "{cure}");
    lab.exec("etcd-3", &format!("umount {DATA}"));
    lab.etcdops(&["start", "etcd-3", "--yes"]).expect_success();
}

fn deleted_files(lab: &Lab) {
    lab.exec("etcd-2", &format!("cd {DATA}/member/snap; cp -p db copy; mv copy db"));
    lab.exec("etcd-3", &format!("rm {DATA}/member/wal/*.wal"));
    let found = problems(lab);
    hint(&found, "settings-differ", "128 on etcd-1 and etcd-2, 256 on etcd-3");
    hint(&found, "data-files-lost", "on etcd-2, the database");
    let cure = hint(&found, "data-files-lost", "on etcd-3, the WAL is missing");
    assert_eq!(cure.lines().next(), Some("etcdops backup"));
    assert_restart_refused(lab, &["etcd-2"]);
    lab.exec("etcd-3", "sed -i /MAX_TXN_OPS/d /etc/default/etcd");
    let replaced = lab.etcdops(&["replace-member", "etcd-3", "--yes"]);
    assert_eq!(replaced.code, Some(0), "{replaced:#?}");
    assert!(replaced.stdout.contains("degraded"), "etcd-2 still runs on a deleted file: {replaced:#?}");
    // A defragmentation writes the database again, which is faster than a second replacement.
    lab.etcdctl(&["defrag", "--cluster", "--command-timeout", "30s"]);
}
