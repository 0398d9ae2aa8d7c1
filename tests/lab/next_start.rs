//! The effect of etcd's settings on its next start, on real hosts.

use crate::support::lab::Lab;
use crate::support::wait_until;

fn voters(lab: &Lab) -> usize {
    let members = lab.etcdctl(&["member", "list"]);
    members.lines().filter(|line| line.contains("started")).count()
}

#[test]
fn a_setting_that_would_hurt_is_refused_and_a_shell_in_the_unit_is_no_hindrance() {
    let lab = Lab::up(&["--members", "3", "--settled", "--unit-in-etc"]);
    lab.exec("etcd-1", "echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/default/etcd");
    let text = "has ETCD_FORCE_NEW_CLUSTER: the next start puts etcd-2 and etcd-3 out";
    for (command, code) in [
        (&["restart", "etcd-1", "--yes", "--timeout", "30s"][..], 3),
        (&["debug-log", "on", "etcd-1", "--yes", "--timeout", "30s"], 3),
        (&["backup", "--offline", "etcd-1", "--yes", "--timeout", "30s"], 3),
        (&["health", "--timeout", "30s"], 0),
    ] {
        let done = lab.etcdops(command);
        let message = format!("{}{}", done.stdout, done.stderr);
        let message = message.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(done.code, Some(code), "{command:?}: {message}");
        assert!(message.contains("/etc/default/etcd line ") && message.contains(text), "{message}");
    }
    assert_eq!(voters(&lab), 3);
    lab.exec("etcd-1", "sed -i '$d' /etc/default/etcd");
    through_a_shell(&lab);
}

/// As etcd's own documentation has it, with the settings in a file of another name.
fn through_a_shell(lab: &Lab) {
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        lab.exec(
            host,
            r#"u=$(systemctl show -P FragmentPath etcd); mkdir -p /etc/etcd
            { echo '[member]'; cat /etc/default/etcd; echo 'export GOMAXPROCS=2'; } >/etc/etcd/etcd.conf
            sed -i -e '/^EnvironmentFile=/d' -e 's|^ExecStart=.*|EnvironmentFile=-/etc/etcd/etcd.conf\nExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd"|' "$u"
            systemctl daemon-reload; systemctl restart etcd"#,
        );
    }
    lab.exec("etcd-1", "systemctl stop etcd; rm -r /var/lib/etcd/default/*");
    let done = lab.etcdops(&["replace-member", "etcd-1", "--no-backup", "--yes"]);
    assert_eq!(done.code, Some(0), "{done:#?}");
    assert_eq!(voters(lab), 3);
    let text = lab.exec("etcd-1", "cat /etc/etcd/etcd.conf");
    assert!(text.starts_with("[member]\n") && text.contains("\nexport GOMAXPROCS=2\n"), "{text}");
}

#[test]
fn an_upgrade_to_3_6_waits_for_a_raft_snapshot_and_a_downgrade_is_allowed() {
    let lab = Lab::up(&["--members", "1", "--etcd", "3.5.35", "--v2", "--settled"]);
    let v2 = |words: &str| lab.exec("etcd-1", &format!("curl -sS {words}"));
    v2("-XPUT http://127.0.0.1:2379/v2/keys/a -d value=x");
    v2("-XDELETE http://127.0.0.1:2379/v2/keys/a");
    let health = || {
        let observed = lab.etcdops(&["health", "--timeout", "30s"]);
        observed.stdout.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let warning = "etcd 3.6 would not start on etcd-1. The WAL has v2 API requests (";
    let told = health();
    assert!(told.contains(warning), "{told}");
    // As `etcdops upgrade` does it.
    lab.exec("etcd-1", "sed -i '/ETCD_ENABLE_V2/d' /etc/default/etcd; echo ETCD_SNAPSHOT_COUNT=10 >>/etc/default/etcd");
    lab.etcdops(&["restart", "etcd-1", "--yes", "--timeout", "30s"]).expect_success();
    lab.exec("etcd-1", "for i in $(seq 20); do ETCDCTL_API=3 etcdctl put k$i v; done");
    let told = health();
    assert!(!told.contains("v2 API requests"), "{told}");
    lab.use_version("etcd-1", "3.6");
    lab.etcdops(&["restart", "etcd-1", "--yes", "--timeout", "30s"]).expect_success();

    // Back again: refused until the cluster is downgraded.
    lab.use_version("etcd-1", "3.5.35");
    let restart = || lab.etcdops(&["restart", "etcd-1", "--yes", "--timeout", "30s"]);
    assert_eq!(restart().code, Some(3));
    wait_until("the downgrade is enabled", || {
        lab.try_exec("etcd-1", "ETCDCTL_API=3 /opt/etcd/3.6.16/etcdctl downgrade enable 3.5").code == Some(0)
    });
    let done = restart();
    assert_eq!(done.code, Some(0), "{done:#?}");
    assert!(health().contains("3.5.35"));
}
