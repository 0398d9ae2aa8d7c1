//! `certs enable` on a running cluster, under a client that writes.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::lab::membership::fresh_host::{PackageState, reinstall};
use crate::support::lab::Lab;
use crate::support::membership::{assert_healthy_with, members, print_workload_summary};
use crate::support::runs::{journal, kill_run, run_id, run_with_answers, spawn_until_step};
use crate::support::writer::Writer;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const PLAIN: &str = "http://etcd-1:2379";
const CA_KEY: &str = ".config/etcdops/ca-keys/lab.key";
const CLIENT_FILES: [&str; 3] = ["ca.crt", "client.crt", "client.key"];

#[test]
fn killed_run_resumes_on_3_4_with_a_separate_port() {
    secure_with_kills("3.4.23", &[], 2382);
}

#[test]
fn killed_run_resumes_on_3_5_with_a_configuration_file() {
    secure_with_kills("3.5.35", &["--config", "file"], 2379);
}

#[test]
fn killed_run_resumes_on_3_6_with_authentication() {
    secure_with_kills("3.6.16", &["--auth"], 2379);
}

#[test]
fn killed_run_resumes_on_3_7_with_flags() {
    secure_with_kills("3.7.3", &["--config", "args"], 2379);
}

/// The inventory keeps its plain URLs until plain HTTP is closed.
fn secure_with_kills(version: &str, options: &[&str], port: u16) {
    let lab = Lab::up(&[&["--etcd", version], options].concat());
    let inventory = read_inventory(&lab);
    let writer = Writer::start(&lab, version, &HOSTS);

    let port_flag = format!("--port={port}");
    let mut command = vec!["certs", "enable", "--yes"];
    if port != 2379 {
        lab.etcdops(&command).assert_output(3, &["--port 2382"]);
        command.push(&port_flag);
    }
    kill_run(spawn_until_step(lab.bastion(), &command, "hand_over_again"));
    assert!(members(&lab).iter().any(|(_, _, urls)| !urls.contains("https:")), "the kill came too late");
    lab.etcdops(&["resume", "--yes"]).expect_success();
    assert_tls_peers(&lab);
    assert_ca_key_is_private(&lab);
    assert_nothing_changes(&lab, &["certs", "enable", "--yes"]);
    print_workload_summary("plain client", writer.end(&lab));

    lab.etcdctl(&["del", "--prefix", "writer/"]);
    let pki = issue_client(&lab, &[]);
    assert_is_no_peer(&lab, &pki);
    assert_is_no_peer(&lab, &find_pki(&lab));
    let secure = HOSTS.map(|host| format!("{host}:{port}"));
    assert!(
        read_with(&lab, &format!("https://{}", secure[0]), &pki, &["ca.crt"], "leased").is_some(),
        "no certificate is needed yet"
    );
    let writer = Writer::start_with_tls(&lab, version, &secure.each_ref().map(String::as_str), &pki);

    assert_eq!(read_inventory(&lab), inventory);
    let close = ["certs", "enable", "--client-certs", "--write-inventory", "--yes"];
    kill_run(spawn_until_step(lab.bastion(), &close, "await/back"));
    assert!(!read_inventory(&lab).contains("http://"));
    lab.etcdops(&["resume", "--yes"]).expect_success();
    print_workload_summary("TLS client", writer.end(&lab));

    assert_healthy_with(&lab, &HOSTS);
    for host in HOSTS {
        assert_eq!(read_with(&lab, &format!("http://{host}:2379"), &pki, &[], "leased"), None);
        assert_eq!(read_with(&lab, &format!("https://{host}:{port}"), &pki, &["ca.crt"], "leased"), None);
    }
    assert_nothing_changes(&lab, &["certs", "enable", "--client-certs", "--yes"]);
    assert_nothing_changes(&lab, &["certs", "enable", "--yes"]);
}

#[test]
fn abandoned_run_is_continued_with_a_given_ca_on_3_3() {
    let lab = Lab::up(&["--etcd", "3.3.25"]);
    lab.etcdctl(&["put", "key", "value"]);
    lab.exec(
        "etcd-2",
        "cd /root && openssl req -x509 -newkey rsa:2048 -nodes -keyout own.key -out own.crt -subj /CN=own -days 900",
    );
    lab.fetch("etcd-2", "/root/own.crt");

    // The member list then has both peer URLs of one member.
    let command = ["certs", "enable", "--ca", "own.crt", "--ca-key", "etcd-2:/root/own.key", "--port=2382", "--yes"];
    kill_run(spawn_until_step(lab.bastion(), &command, "listen"));
    lab.etcdops(&["runs", "abandon", &run_id(lab.bastion()), "--yes"]).expect_success();

    let colleague = lab.other_bastion("colleague");
    colleague.etcdops(&["certs", "enable", "--port=2382", "--yes"]).assert_output(3, &["another CA"]);
    assert!(!colleague.home().join(".config/etcdops/pki").exists());

    lab.etcdops(&[&command[..], &["--name", "10.77.0.99", "--write-inventory"]].concat()).expect_success();
    assert_tls_peers(&lab);
    let names = lab.exec("etcd-1", "openssl x509 -noout -issuer -ext subjectAltName -in /etc/etcd/pki/server.crt");
    assert!(["CN = own", "DNS:etcd-1", "10.77.0.11", "10.77.0.99"].iter().all(|part| names.contains(part)), "{names}");

    // The inventory names the key by now.
    let pki = issue_client(&lab, &[]);
    assert_is_no_peer(&lab, &pki);
    let client = "setsid bash -c 'exec 3<>/dev/tcp/etcd-1/2379; sleep 600' </dev/null >/dev/null 2>&1 &";
    lab.exec("etcd-3", client);
    lab.etcdops(&["certs", "enable", "--require", "--yes"]).assert_output(0, &["10.77.0.1, etcd-3"]);
    assert_eq!(read_with(&lab, PLAIN, &pki, &[], "key"), None);
    assert_eq!(read_with(&lab, "https://etcd-1:2382", &pki, &["ca.crt"], "key").as_deref(), Some("value"));
}

#[test]
fn plain_clients_keep_their_access_through_a_replacement_and_a_restore() {
    let lab = Lab::up(&["--spare", "1"]);
    lab.etcdctl(&["put", "key", "value"]);
    lab.etcdops(&["certs", "enable", "--write-inventory", "--yes"]).expect_success();

    for command in [&["replace-member", "etcd-3", "--yes"], &["recover", "--from-backup", "--yes"]] {
        lab.etcdops(command).expect_success();
        for host in HOSTS {
            let value = read_with(&lab, &format!("http://{host}:2379"), &find_pki(&lab), &[], "key");
            assert_eq!(value.as_deref(), Some("value"), "{host} after {command:?}");
            lab.exec(host, "grep -E '^ETCD_ADVERTISE_CLIENT_URLS=.?http://[^,]*$' /etc/default/etcd");
        }
    }

    reinstall(&lab, "etcd-4", PackageState::Stopped);
    lab.etcdops(&["add-member", "etcd-4", "--yes"]).assert_output(0, &["etcd-4 serves only HTTPS"]);
    let value = read_with(&lab, "https://etcd-4:2379", &find_pki(&lab), &["ca.crt"], "key");
    assert_eq!(value.as_deref(), Some("value"));
}

#[test]
fn hints_lead_to_the_command_and_refusals_create_no_ca() {
    let lab = Lab::up(&["--members", "1"]);
    let hint = ["etcdops certs enable"];
    lab.etcdops(&["settings", "set", "cert-file=/a.crt"]).assert_output(3, &hint);
    lab.etcdops(&["settings", "set", "listen-client-urls=https://0.0.0.0:2379"]).assert_output(3, &hint);
    lab.etcdops(&["update-member", "etcd-1", "--peer-url", "https://etcd-1:2380"]).assert_output(3, &hint);
    lab.etcdops(&["certs", "renew", "--yes"]).assert_output(0, &hint);
    lab.etcdops(&["certs", "issue", "client"]).assert_output(3, &hint);
    lab.etcdops(&["certs", "enable", "--require", "--yes"]).assert_output(3, &hint);

    lab.etcdops(&["certs", "enable", "--port=22", "--yes"]).assert_output(3, &["port 22 is in use"]);
    lab.exec("etcd-1", "echo ETCD_LISTEN_CLIENT_HTTP_URLS=http://127.0.0.1:2382 >>/etc/default/etcd");
    lab.etcdops(&["certs", "enable", "--yes"]).assert_output(3, &["listen-client-http-urls"]);
    lab.exec("etcd-1", "sed -i 's/^ETCD_LISTEN_CLIENT_HTTP_URLS=.*/ETCD_PEER_AUTO_TLS=true/' /etc/default/etcd");
    lab.etcdops(&["certs", "enable", "--yes"]).assert_output(3, &["peer-auto-tls"]);
    assert!(!find_pki(&lab).exists());
    lab.exec("etcd-1", "test ! -e /etc/etcd/pki");
}

#[test]
fn the_ca_is_created_after_the_confirmation_and_the_inventory_update_is_offered() {
    let lab = Lab::up(&[]);
    run_with_answers(lab.bastion(), "certs enable", &[("Proceed?", "n")], 4);
    assert!(!find_pki(&lab).exists());

    run_with_answers(lab.bastion(), "certs enable", &[("Proceed?", "y"), ("to match?", "y")], 0);
    let inventory = read_inventory(&lab);
    assert!(inventory.contains("pki/lab/ca.crt") && !inventory.contains("http://"), "{inventory}");
    assert_healthy_with(&lab, &HOSTS);
}

fn read_inventory(lab: &Lab) -> String {
    fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap()
}

fn find_pki(lab: &Lab) -> PathBuf {
    lab.bastion().home().join(".config/etcdops/pki/lab")
}

/// Issues a client certificate, and returns a directory with the `CLIENT_FILES`.
pub fn issue_client(lab: &Lab, options: &[&str]) -> PathBuf {
    lab.etcdops(&[&["certs", "issue", "client", "--dir", "issued"], options].concat()).expect_success();
    let directory = lab.bastion().home().join("issued");
    fs::copy(find_pki(lab).join("ca.crt"), directory.join("ca.crt")).unwrap();
    directory
}

/// The value of a key, or `None` if a client with only these files cannot read it.
pub fn read_with(lab: &Lab, endpoint: &str, pki: &Path, files: &[&str], key: &str) -> Option<String> {
    let mut flags = Vec::new();
    for (flag, file) in ["cacert", "cert", "key"].into_iter().zip(CLIENT_FILES) {
        if files.contains(&file) {
            flags.push(format!("--{flag}={}", pki.join(file).display()));
        }
    }

    let mut command = vec!["--endpoints", endpoint, "--command-timeout=3s", "get", "--print-value-only", key];
    command.extend(flags.iter().map(String::as_str));
    let output = lab.try_etcdctl(&command);
    (output.code == Some(0)).then(|| output.stdout.trim().to_owned())
}

/// Asserts that the members are listed only with TLS, and that their peer ports demand a certificate.
#[track_caller]
pub fn assert_tls_peers(lab: &Lab) {
    for (name, _, urls) in members(lab) {
        assert_eq!(urls, format!("[\"https://{name}:2380\"]"));

        let request = format!("cd /etc/etcd/pki && curl -sf --http1.1 --cacert ca.crt https://{name}:2380/version");
        lab.exec(&name, &format!("{request} --cert server.crt --key server.key"));
        assert_ne!(lab.try_exec(&name, &request).code, Some(0), "{name} accepts any peer");
    }
}

/// Asserts that a peer port rejects the client certificate in `pki`, also from the host of a member.
#[track_caller]
fn assert_is_no_peer(lab: &Lab, pki: &Path) {
    for file in ["client.crt", "client.key"] {
        lab.put(&pki.join(file), "etcd-2", &format!("/root/{file}"), "600");
    }
    let request = "cd /etc/etcd/pki && curl -sf --http1.1 --cacert ca.crt https://etcd-1:2380/members";

    lab.exec("etcd-2", &format!("{request} --cert server.crt --key server.key"));
    let as_client = lab.try_exec("etcd-2", &format!("{request} --cert /root/client.crt --key /root/client.key"));
    assert_ne!(as_client.code, Some(0), "{}", as_client.stdout);
}

#[test]
fn a_ca_key_that_others_can_read_is_reported_and_signs_nothing() {
    let lab = Lab::up(&["--members", "1"]);
    lab.etcdops(&["certs", "enable", "--write-inventory", "--yes"]).expect_success();
    lab.etcdops(&["config", "check"]).expect_success();

    // Release 0.7.0 has put the key there.
    let key = find_pki(&lab).join("ca.key");
    fs::rename(lab.bastion().home().join(CA_KEY), &key).unwrap();
    fs::set_permissions(&key, fs::Permissions::from_mode(0o640)).unwrap();
    lab.etcdops(&["config", "check"]).assert_output(2, &["readable by other users"]);
    lab.etcdops(&["certs", "issue", "root"]).assert_output(3, &["readable by other users", "chmod 600"]);
    assert!(!lab.bastion().home().join("root.crt").exists());

    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    assert!(issue_client(&lab, &[]).join("client.crt").exists());
}

fn assert_ca_key_is_private(lab: &Lab) {
    assert!(!find_pki(lab).join("ca.key").exists(), "a team shares this directory");
    let path = lab.bastion().home().join(CA_KEY);
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);

    let key = fs::read_to_string(path).unwrap();
    let secret = key.lines().nth(2).unwrap();
    assert!(!fs::read_to_string(journal(lab.bastion()).unwrap()).unwrap().contains(secret));
    for host in HOSTS {
        let search = lab.try_exec(host, &format!("grep -rlF -- '{secret}' /etc/etcd /var/lib/etcdops"));
        assert_eq!(search.code, Some(1), "{}{}", search.stdout, search.stderr);
    }
}

#[track_caller]
fn assert_nothing_changes(lab: &Lab, command: &[&str]) {
    let read_state = || HOSTS.map(|host| lab.exec(host, "systemctl show -p InvocationID etcd; cksum /etc/etcd/pki/*"));
    let before = read_state();
    lab.etcdops(command).assert_output(0, &["nothing to do"]);
    assert_eq!(read_state(), before);
}
