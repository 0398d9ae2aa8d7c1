//! A restore of a backup from before authentication was enabled.

use crate::support::lab::Lab;

#[test]
fn a_client_with_a_certificate_must_accept_it_even_if_no_data_is_left() {
    let lab = Lab::up(&["--members", "1", "--tls", "--client-cert-auth"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    lab.etcdops(&["backup", "--yes"]).expect_success();
    lab.etcdops(&["recover", "--from-backup", "--plan"]).expect_success();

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
    let refusal = ["authentication is disabled in the backup", "--accept authentication"];
    lab.etcdops(&["recover", "--from-backup", "--yes"]).assert_output(3, &refusal);
    assert!(lab.etcdctl(&["user", "list"]).contains("client"));

    lab.exec("etcd-1", "systemctl stop etcd && rm -r /var/lib/etcd/*");
    lab.etcdops(&["recover", "--full", "--yes"]).assert_output(3, &refusal);
    lab.etcdops(&["recover", "--full", "--yes", "--accept", "authentication"]).assert_output(0, &["auth enable"]);
    assert_eq!(lab.etcdctl(&["get", "kept", "--print-value-only"]), "yes\n");
}
