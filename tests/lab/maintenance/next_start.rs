//! The effect of etcd's settings on its next start, on real hosts.

use crate::support::lab::Lab;

fn voters(lab: &Lab) -> usize {
    let members = lab.etcdctl(&["member", "list"]);
    members.lines().filter(|line| line.contains("started")).count()
}

#[test]
fn leftover_force_new_cluster_is_refused_and_a_shell_wrapper_is_accepted() {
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
