//! A new CA on kubespray's layout, which has client certificates next to those of etcd.

use crate::support::lab::{Finished, Lab};

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const SSL: &str = "/etc/ssl/etcd/ssl";

/// Both outputs on one line. The command must have ended with `code`.
#[track_caller]
fn said(ended: &Finished, code: i32) -> String {
    assert_eq!(ended.code, Some(code), "{ended:#?}");
    format!("{} {}", ended.stdout, ended.stderr).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn new_ca_reissues_the_client_certificates_of_the_installer() {
    let lab = Lab::up(&["--layout", "kubespray"]);
    let pki = lab.dir().join("pki");
    lab.put(&pki.join("ca.key"), "etcd-1", &format!("{SSL}/ca-key.pem"), "600");
    // etcdops cannot renew the last file, because it has its key.
    lab.exec("etcd-1", &format!("cd {SSL}; cp admin-etcd-1.pem node-cp.pem; cat admin-etcd-1*.pem >combined.pem"));
    lab.exec(
        "etcd-2",
        &format!(
            "mv {SSL}/admin-etcd-2.pem /opt/; sed -i 's|{SSL}/admin-etcd-2.pem|/opt/admin-etcd-2.pem|' /etc/etcd.env"
        ),
    );
    lab.exec("etcd-2", "systemctl restart etcd");
    let listed = lab.etcdops(&["certs"]).expect_success();
    assert!(
        ["node-cp.pem", "admin-etcd-3.pem", "/opt/admin-etcd-2.pem"].iter().all(|name| listed.contains(name)),
        "{listed}"
    );

    let (ca, key) = (pki.join("new.crt").display().to_string(), pki.join("new.key").display().to_string());
    let script = format!(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=new -days 3650 -keyout {key} -out {ca} && cat {ca} >>{}",
        pki.join("ca.crt").display()
    );
    Finished::from(lab.bastion().command("sh", &["-c", &script]).output().unwrap()).expect_success();
    let replace = ["certs", "replace-ca", "--ca", &ca, "--ca-key", &key, "--valid-for", "60d", "--yes"];
    let shown = said(&lab.etcdops(&replace), 0);
    for words in ["new CA (expiry 20", "The expiry becomes earlier", "give it the new CA and its key"] {
        assert!(shown.contains(words), "{words}: {shown}");
    }
    lab.etcdops(&["certs", "renew", "--client", "--ca-key", &key, "--yes"]).expect_success();

    let bundle = || lab.exec("etcd-1", &format!("grep -c BEGIN {SSL}/ca.pem"));
    let shown = said(&lab.etcdops(&["certs", "retire-ca", "--yes"]), 3);
    assert!(shown.contains(&format!("issued {SSL}/combined.pem on 10.77.0.11")), "{shown}");
    assert_eq!(bundle().trim(), "2");
    lab.exec("etcd-1", &format!("rm {SSL}/combined.pem"));
    let shown = said(&lab.etcdops(&["certs", "retire-ca", "--yes"]), 0);
    assert!(shown.contains(&format!("Replace 10.77.0.11:{SSL}/ca-key.pem")), "{shown}");
    assert_eq!(bundle().trim(), "1");
    lab.exec("etcd-1", &format!("cd {SSL}; openssl verify -CAfile ca.pem node-cp.pem"));
    for host in HOSTS {
        lab.exec(host, "export $(grep ^ETCDCTL_ /etc/etcd.env); /usr/local/bin/etcdctl put by-admin 1");
    }
}
