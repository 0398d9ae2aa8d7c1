//! `init HOST` on a cluster whose advertised client URLs do not work from the bastion.

use std::fs;

use crate::support::lab::{Finished, Lab};

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const UNIT: &str = "/etc/systemd/system/etcd.service";

/// Runs etcdops as a user without an inventory of the lab.
fn run(lab: &Lab, user: &str, words: &[&str]) -> Finished {
    let words = [&["--unset=ETCDOPS_CONFIG", env!("CARGO_BIN_EXE_etcdops")], words].concat();
    Finished::from(lab.other_bastion(user).command("env", &words).output().unwrap())
}

/// The inventory that `init` writes for a new user.
fn initialized(lab: &Lab, user: &str) -> String {
    let shown = run(lab, user, &["init", "etcd-1", "--yes"]).expect_success();
    assert!(shown.contains("3 of 3 members up"), "{shown}");
    fs::read_to_string(lab.other_bastion(user).home().join(".config/etcdops/etcdops.yaml")).unwrap()
}

/// The error of a refused `init`, which must leave no files.
fn refused(lab: &Lab, user: &str, words: &[&str]) -> String {
    let ended = run(lab, user, words);
    assert_eq!(ended.code, Some(3), "{}", ended.stderr);
    assert!(!lab.other_bastion(user).home().join(".config/etcdops").exists());
    ended.stderr.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Restarts the members one by one with these client URLs. `$N` is the number of the host.
fn set_client_urls(lab: &Lab, listen: &str, advertise: &str) {
    for (host, number) in HOSTS.iter().zip(1..) {
        let edits = format!(
            "-e \"s#--listen-client-urls=[^ ]*#--listen-client-urls={listen}#\" \
             -e \"s#--advertise-client-urls=[^ ]*#--advertise-client-urls={advertise}#\""
        );
        lab.exec(host, &format!("N={number}; sed -i {edits} {UNIT}; systemctl daemon-reload; systemctl restart etcd"));
    }
}

#[test]
fn init_finds_credentials_and_a_route_to_each_member() {
    let lab = Lab::up(&["--layout", "kubeasz"]);
    let message = refused(&lab, "no-terminal", &["init", "etcd-1"]);
    assert!(message.contains("etcd-key.pem") && message.contains("etcdops init etcd-1 --yes"), "{message}");

    set_client_urls(&lab, "https://0.0.0.0:2379", "https://n$N.internal:2379");
    let inventory = initialized(&lab, "internal-names");
    assert!(inventory.contains("client_url: https://10.77.0.12:2379") && !inventory.contains("api:"), "{inventory}");

    set_client_urls(&lab, "https://127.0.0.1:2379", "https://127.0.0.1:2379");
    let inventory = initialized(&lab, "loopback");
    assert!(inventory.contains("api: ssh") && inventory.contains("https://etcd-10-77-0-12.localhost"), "{inventory}");
    let tls = "--cacert ca.pem --cert etcd.pem --key etcd-key.pem --endpoints https://127.0.0.1:2379";
    let etcdctl = format!("cd /etc/kubernetes/ssl; /opt/kube/bin/etcdctl {tls}");
    lab.exec("etcd-1", &format!("{etcdctl} put kept yes"));
    lab.exec("etcd-3", "systemctl stop etcd; rm -r /var/lib/etcd/member");
    run(&lab, "loopback", &["replace-member", "etcd-10.77.0.13", "--yes"]).expect_success();
    assert_eq!(lab.exec("etcd-3", &format!("{etcdctl} get kept --print-value-only")).trim(), "yes");
    let urls = lab.exec("etcd-3", &format!("grep -c 'client-urls=https://127.0.0.1:2379 ' {UNIT}"));
    assert_eq!(urls.trim(), "2", "the new member must stay on the loopback interface");

    lab.exec("etcd-1", "echo AllowTcpForwarding no >/etc/ssh/sshd_config.d/00-test.conf; systemctl reload ssh");
    let message = refused(&lab, "no-forwarding", &["init", "etcd-1", "--yes"]);
    assert!(message.contains("does not allow forwarding") && message.contains("AllowTcpForwarding"), "{message}");
}
