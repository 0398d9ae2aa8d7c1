//! On a machine without `/proc`, etcdops runs the code that it runs on macOS.

use crate::support::cli::binary_path;
use crate::support::lab::Lab;
use crate::support::wait_until;

const HIDE_PROC: &str = r#"#!/bin/sh
exec unshare --mount sh -c 'mount -t tmpfs none /proc && mount --bind /dev/null /etc/machine-id && exec /opt/etcdops "$@"' sh "$@""#;

const WAITS: &str = "title: Wait
steps:
  - {id: mark, hosts: etcd-1, do: {host.run: {script: 'touch /run/began', risk: change}}}
  - {id: wait, do: {wait: {}}, expect: [{command: {on: etcd-1, argv: [test, -e, /run/go]}}], within: 5m}";

#[test]
fn main_commands_work_and_linux_only_commands_are_refused() {
    let lab = Lab::up(&["--spare", "1", "--tls", "--client-cert-auth", "--settled"]);
    let station = lab.workstation("etcd-4");
    station.add_account("root");
    lab.put(binary_path(), "etcd-4", "/opt/etcdops", "755");
    lab.shadow_tool("etcd-4", "etcdops", HIDE_PROC);
    let run = |script: &str| station.run("root", script);

    lab.etcdctl(&["put", "key", "saved"]);
    run("etcdops init etcd-1 --yes; etcdops health; etcdops backup --yes -q >name; etcdops backups verify --boot")
        .expect_success();
    for command in ["recover --from-backup", "restore-keys key --from $(cat name)"] {
        lab.etcdctl(&["put", "key", "later"]);
        run(&format!("etcdops {command} --yes")).expect_success();
        assert_eq!(lab.etcdctl(&["get", "key", "--print-value-only"]), "saved\n");
    }
    run("etcdops replace-member etcd-3 --yes; etcdops backup --offline etcd-2 --yes").expect_success();
    run("etcdops backups verify $(find ~/.local -name snapshot.db | head -n 1)").expect_success();

    // The parent of the run never waits for it, so the process ID stays in use after the kill.
    run(&format!("cat >wait.yaml <<END\n{WAITS}\nEND")).expect_success();
    run("etcdops run ./wait.yaml --plan; sh -c 'etcdops run ./wait.yaml --yes & echo $! >pid; exec sleep 600' >log 2>&1 &").expect_success();
    wait_until("the run has begun", || lab.try_exec("etcd-1", "test -e /run/began").code == Some(0));
    let state = || {
        serde_json::from_str::<serde_json::Value>(&run("etcdops runs list -o json").expect_success()).unwrap()["runs"]
            [0]["state"]
            .clone()
    };
    assert_eq!(state(), "running");
    run("ls -d /tmp/etcdops-$(cat pid)-*/; kill -KILL $(cat pid)").expect_success();
    wait_until("the run counts as crashed", || state() == "crashed");
    lab.exec("etcd-1", "touch /run/go");
    run("etcdops resume --yes").expect_success();

    let started = lab.exec("etcd-2", "systemctl show -P InvocationID etcd");
    run(r#"echo "    backups: {encrypt: {to: ['$(ssh-keygen -yf .ssh/id)']}}" >>.config/etcdops/etcdops.yaml"#)
        .expect_success();
    for command in
        ["playground up", "rehearse --yes", "backup --install-timer 6h --yes", "backup --offline etcd-2 --yes"]
    {
        let refused = run(&format!("etcdops {command}"));
        assert!(refused.code == Some(3) && refused.stderr.contains("Linux"), "{refused:#?}");
    }
    assert_eq!(lab.exec("etcd-2", "systemctl show -P InvocationID etcd"), started);
}
