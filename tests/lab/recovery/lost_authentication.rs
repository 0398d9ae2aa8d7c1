//! A restore of a backup from before authentication was enabled.

use crate::support::lab::Lab;

#[test]
fn a_client_with_a_certificate_is_warned_even_if_no_data_is_left() {
    let lab = Lab::up(&["--members", "1", "--tls", "--client-cert-auth"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    lab.etcdops(&["backup", "--yes"]).expect_success();
    let warns =
        |method| lab.etcdops(&["recover", method, "--plan"]).expect_success().contains("Authentication is disabled");
    assert!(!warns("--from-backup"));

    for command in [
        "user add root:x",
        "user add client:x",
        "role add root",
        "user grant-role root root",
        "user grant-role client root",
        "auth enable",
    ] {
        lab.etcdctl(&command.split(' ').collect::<Vec<_>>());
    }
    lab.etcdops(&["health"]).expect_success();
    assert!(warns("--from-backup"));
    lab.exec("etcd-1", "systemctl stop etcd && rm -r /var/lib/etcd/*");
    assert!(warns("--full"));
    let restored = lab.etcdops(&["recover", "--full", "--yes"]);
    assert!(restored.code == Some(0) && restored.stdout.contains("auth enable"), "{restored:#?}");
}
