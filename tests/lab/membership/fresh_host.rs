//! Hosts that have only the etcd package become members.

use crate::lab::harness::output::ends;
use crate::support::lab::Lab;
use crate::support::wait_until;

const CERTIFICATE: &str = "/etc/etcd/pki/server.crt";
/// The name of a load balancer in front of the members.
const SHARED_NAME: &str = "etcd.example.test";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PackageState {
    Stopped,
    /// Debian's package starts a cluster of one on loopback.
    Running,
}

pub fn reinstall(lab: &Lab, host: &str, state: PackageState) {
    lab.exec(host, "systemctl stop etcd; rm -rf /etc/etcd /var/lib/etcd/* /var/lib/etcdops; : >/etc/default/etcd");
    if state == PackageState::Running {
        lab.exec(host, "systemctl enable --now etcd");
    }
}

#[test]
fn recovery_copies_peer_auto_tls_and_client_certificates_to_a_spare() {
    let lab = Lab::up(&["--members", "2", "--spare", "1", "--etcd", "3.6", "--tls", "--config", "file", "--no-start"]);
    for host in ["etcd-1", "etcd-2"] {
        let peer_section = "sed -i '/^peer-transport-security:/,$d' /etc/etcd/etcd.yml";
        let auto_tls = "printf 'peer-transport-security:\\n  auto-tls: true\\n' >>/etc/etcd/etcd.yml";
        lab.exec(host, &format!("{peer_section}; {auto_tls}; systemctl enable --now --no-block etcd"));
    }
    wait_until("the cluster accepts a write", || lab.try_etcdctl(&["put", "kept", "yes"]).code == Some(0));
    reinstall(&lab, "etcd-3", PackageState::Running);

    // An etcd with client data is never stopped.
    lab.exec("etcd-3", "etcdctl put foreign data");
    lab.etcdops(&["add-member", "etcd-3", "--yes"]).assert_output(3, &[]);
    lab.exec("etcd-3", "test ! -e /etc/etcd && etcdctl get foreign | grep data");
    reinstall(&lab, "etcd-3", PackageState::Running);

    lab.kill("etcd-2");
    lab.etcdops(&["recover", "--full", "--dead", "etcd-2", "--yes"]).expect_success();
    assert!(lab.keys_of_voters(&["etcd-1", "etcd-3"]).contains("kept"));
    let settings = lab.exec("etcd-3", "cat /etc/default/etcd");
    assert!(settings.contains("ETCD_PEER_AUTO_TLS=") && !settings.contains("ETCD_PEER_CERT_FILE"), "{settings}");
}

/// Gives a member a new certificate from the lab's CA, with its own names and a shared one.
fn add_shared_name(lab: &Lab, host: &str) {
    let script = format!(
        "cd {}/pki && names=$(openssl x509 -in {host}.crt -noout -ext subjectAltName | tail -n 1 | sed 's/IP Address/IP/g')
         echo \"subjectAltName=$names,DNS:{SHARED_NAME}\" >names.ext
         openssl req -new -key {host}.key -subj /CN={host} |
             openssl x509 -req -days 365 -CA ca.crt -CAkey ca.key -set_serial 7 -extfile names.ext -out {host}.crt",
        lab.dir().display()
    );
    assert!(lab.bastion().command("sh", &["-ec", &script]).status().unwrap().success());
    lab.put(&lab.dir().join(format!("pki/{host}.crt")), host, CERTIFICATE, "644");
}

/// Whether a client that calls the host's etcd by this name accepts its certificate.
fn verifies_as(lab: &Lab, host: &str, name: &str) -> bool {
    let pki = lab.dir().join("pki").display().to_string();
    let script = format!(
        "curl -sf --noproxy '*' --cacert {pki}/ca.crt --cert {pki}/client.crt --key {pki}/client.key \
         --connect-to {name}:2379:{host}:2379 https://{name}:2379/version"
    );
    lab.bastion().command("sh", &["-c", &script]).status().unwrap().success()
}

#[test]
fn a_new_certificate_has_the_shared_names_and_the_address_of_its_host() {
    let lab = Lab::up(&["--members", "1", "--spare", "3", "--tls"]);
    add_shared_name(&lab, "etcd-1");
    let address_of = |host| lab.exec("etcd-1", &format!("getent ahostsv4 {host} | awk 'NR == 1 {{ printf $1 }}'"));

    // The first host copies from the only member, and the second from two.
    for host in ["etcd-2", "etcd-3"] {
        reinstall(&lab, host, PackageState::Stopped);
        let output = ends(&lab, &["add-member", host, "--yes"], 0);
        assert!(output.contains(SHARED_NAME) && output.contains(&address_of(host)), "{output}");

        assert!(verifies_as(&lab, host, SHARED_NAME) && verifies_as(&lab, host, &address_of(host)), "{output}");
        assert!(!verifies_as(&lab, host, "etcd-1") && !verifies_as(&lab, host, &address_of("etcd-1")), "{output}");
    }

    // This host has its own certificate, and no TLS settings.
    lab.exec("etcd-4", "systemctl stop etcd; : >/etc/default/etcd");
    let plan = ends(&lab, &["add-member", "etcd-4", "--plan"], 0);
    assert!(plan.contains(&format!("on etcd-4 is not valid for {SHARED_NAME}")), "{plan}");
}

#[test]
fn after_a_loss_of_quorum_no_new_certificate_is_valid_for_the_survivor() {
    let lab = Lab::up(&["--members", "2", "--spare", "1", "--tls"]);
    reinstall(&lab, "etcd-3", PackageState::Stopped);
    lab.kill("etcd-2");
    wait_until("the survivor has no leader", || lab.try_etcdctl(&["get", "key"]).code != Some(0));

    let output = ends(&lab, &["recover", "--full", "--dead", "etcd-2", "--yes"], 0);

    assert!(verifies_as(&lab, "etcd-3", "etcd-3"), "{output}");
    assert!(!verifies_as(&lab, "etcd-3", "etcd-1") && !verifies_as(&lab, "etcd-3", "10.77.0.11"), "{output}");
}
