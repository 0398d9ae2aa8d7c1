//! A new cluster on real hosts on which the package has started an etcd of its own.

#![expect(clippy::disallowed_methods, reason = "tests write files of their own")]

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::support::lab::{Finished, Lab, NameServer};
use crate::support::runs::{kill_at_record, kill_run, run_id, run_with_answers, spawn_until_step, while_paused};

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// As Debian's package leaves it: each host is a cluster of its own.
fn installed(version: &str) -> Lab {
    let lab = Lab::up(&["--members", "3", "--etcd", version, "--no-start"]);
    for host in HOSTS {
        lab.exec(
            host,
            "printf 'ETCD_DATA_DIR=/var/lib/etcd/default\\n' >/etc/default/etcd; systemctl enable --now etcd",
        );
    }
    lab
}

fn settled(lab: &Lab) {
    for host in HOSTS {
        lab.exec(host, "grep -x 'ETCD_INITIAL_CLUSTER_STATE=\"\\{0,1\\}existing\"\\{0,1\\}' /etc/default/etcd");
    }
}

#[test]
fn cluster_replaces_the_empty_etcd_of_a_package_but_never_client_data() {
    let lab = installed("3.5");
    run_with_answers(lab.bastion(), "create-cluster", &[("p: full plan", "")], 4);
    kill_at_record(lab.bastion(), &["create-cluster", "--yes"], 12);
    let resumed = lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]);
    assert_eq!(resumed.code, Some(0), "{resumed:#?}");
    lab.etcdops(&["health"]).expect_success();
    lab.etcdctl(&["put", "kept", "yes"]);
    settled(&lab);
    let refused = lab.etcdops(&["create-cluster", "--yes"]);
    let reason = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(refused.code == Some(3) && reason.contains("client data"), "{refused:#?}");
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "kept"]), "yes\n");
}

/// A host loses its power in the middle, and etcdops is killed.
#[test]
fn tls_cluster_gets_its_certificates_despite_a_power_cut() {
    let lab = installed("3.7");
    // As an administrator leaves it who tried etcd without TLS first.
    lab.exec("etcd-3", "echo ETCD_ADVERTISE_CLIENT_URLS=http://etcd-3:2379 >>/etc/default/etcd");
    let inventory = lab.bastion().home().join("etcdops.yaml");
    let listed = |tls: &str| {
        let text = fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap();
        let text = text.replace("http:", "https:").replacen("  lab:\n", &format!("  lab:\n{tls}"), 1);
        fs::write(&inventory, text).unwrap();
    };
    let config = inventory.display().to_string();
    let with = |words: &[&str]| lab.etcdops(&[&["--config", &config], words].concat());
    listed("");
    let bare = with(&["create-cluster", "--yes"]);
    assert!(bare.code == Some(3) && bare.stderr.contains("--tls"), "{bare:#?}");
    listed("    tls: {ca: pki/ca.crt, cert: pki/client.crt, key: pki/client.key}\n");
    let planned = with(&["create-cluster", "--tls", "--plan"]);
    assert_eq!(planned.code, Some(0), "{planned:#?}");
    let declined = format!("--config {config} create-cluster --tls");
    run_with_answers(lab.bastion(), &declined, &[("[y/N]", "n")], 4);
    assert!(!lab.bastion().home().join("pki").exists());

    let words = ["--config", &config, "create-cluster", "--tls", "--yes"];
    let run = spawn_until_step(lab.bastion(), &words, "/certificates");
    while_paused(&run, || lab.kill("etcd-2"));
    kill_run(run);
    lab.start("etcd-2");
    let resumed = with(&["resume", &run_id(lab.bastion()), "--yes"]);
    assert_eq!(resumed.code, Some(0), "{resumed:#?}");
    let health = with(&["health"]).expect_success();
    assert!(!health.contains("advertises"), "{health}");
    let members = with(&["members"]).expect_success();
    assert!(members.contains("https://etcd-3:2379") && !members.contains("http:"), "{members}");
    settled(&lab);
    for host in HOSTS {
        let key =
            lab.exec(host, "stat -c '%U %a' /etc/etcd/pki/server.key; grep -rl 'PRIVATE KEY' /var/lib/etcdops; true");
        assert_eq!(key, "etcd 600\n", "{host}");
    }
    let listed = with(&["certs"]).expect_success();
    assert!(listed.contains("etcd lab"), "{listed}");
}

#[test]
fn a_cluster_is_created_without_an_inventory() {
    let lab = Lab::up(&["--members", "2", "--etcd", "3.5", "--no-start"]);
    let ssh = lab.bastion().home().join("bin/ssh");
    fs::create_dir_all(ssh.parent().unwrap()).unwrap();
    fs::write(&ssh, "#!/bin/sh\nexec /usr/bin/ssh -F \"$ETCDOPS_LAB_SSH_CONFIG\" \"$@\"\n").unwrap();
    fs::set_permissions(ssh, fs::Permissions::from_mode(0o755)).unwrap();

    let inventory = lab.bastion().home().join(".config/etcdops/etcdops.yaml");
    let create = |more: &[&str]| lab.etcdops_without_inventory(&[&["create-cluster", "--tls"], more].concat());
    for host in &HOSTS[..2] {
        lab.exec(host, "printf 'ETCD_DATA_DIR=/var/lib/etcd/default\\n' >/etc/default/etcd; systemctl start etcd");
    }

    create(&["--yes"]).assert_output(2, &["etcdops create-cluster HOST..."]);
    create(&["etcd-1", "etcd-1", "--yes"]).assert_output(2, &["given twice"]);
    create(&["etcd-1", "etcd-2", "--plan"]).assert_output(0, &["peer_url: https://etcd-2:2380"]);
    assert!(!inventory.exists());

    create(&["etcd-1", "etcd-2", "--yes"]).expect_success();
    lab.etcdops_without_inventory(&["health"]).assert_output(0, &["2 of 2 members up"]);

    fs::remove_file(&inventory).unwrap();
    create(&["etcd-1", "etcd-2", "--yes"]).assert_output(3, &["etcdops init etcd-1"]);
    assert!(!inventory.exists());
}

#[test]
fn members_find_each_other_through_dns() {
    let lab = installed("3.5.16");
    let records = HOSTS.map(|host| format!("_etcd-server-tools._tcp.example.org 2380 {host}"));
    let server = NameServer::start(&lab, &records[..2]);
    for host in HOSTS {
        lab.use_name_server(host);
    }
    let create = |more: &[&str]| -> Finished {
        let words = ["ETCDOPS_RESOLVER=127.0.0.1:53", env!("CARGO_BIN_EXE_etcdops"), "create-cluster"];
        lab.bastion().command("env", &[&words, more, &["--yes"]].concat()).output().unwrap().into()
    };
    let srv = ["--discovery-srv", "example.org", "--discovery-srv-name", "tools"];
    create(&srv).assert_output(
        3,
        &[
            "does not name etcd-3:2380",
            "_etcd-server-tools._tcp.example.org. SRV 0 0 2380 etcd-3.",
            "_etcd-client-tools._tcp.example.org. SRV 0 0 2379 etcd-3.",
        ],
    );

    server.set_records(&records);
    lab.exec("etcd-2", "echo nameserver 127.0.0.1 >/etc/resolv.conf");
    let blind = create(&srv);
    assert!(blind.code == Some(3) && blind.stderr.contains("etcd-2"), "{blind:#?}");
    lab.use_name_server("etcd-2");
    let created = create(&srv);
    assert_eq!(created.code, Some(0), "{created:#?}");
    assert!(!created.stdout.contains("etcdops --discovery-srv"), "no client records exist: {created:#?}");
    lab.etcdops(&["health"]).expect_success();
    settled(&lab);
    lab.exec("etcd-1", "grep -x 'ETCD_DISCOVERY_SRV=.*example.org.*' /etc/default/etcd && ! grep '^ETCD_INITIAL_CLUSTER=' /etc/default/etcd");
}
