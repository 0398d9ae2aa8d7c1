//! What `etcdops create-cluster` refuses before it connects to a host.

use std::process::Command;

use crate::support::cli::Cli;

const INVENTORY: &str = "\
clusters:
  new:
    endpoints: [https://127.0.0.1:1]
    tls: {ca: pki/ca.crt, cert: pki/client.crt, key: pki/client.key}
    ssh: {local: true, become: none}
    service: {kind: process, process_dir: nowhere}
    hosts:
      etcd-1: {client_url: 'https://127.0.0.1:1', peer_url: 'https://127.0.0.1:2'}
";

#[test]
fn a_key_in_the_place_of_a_new_one_refuses_the_plan_like_the_run() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    let key = cli.write("../config/etcdops/ca-keys/new.key", "an older key");

    for mode in ["--plan", "--yes"] {
        cli.run(["create-cluster", "--tls", mode])
            .stderr_contains(&["new.key exists already", "to keep the existing CA", "mv -i", "new.key.old"])
            .code(3);
    }

    assert_eq!(std::fs::read_to_string(key).unwrap(), "an older key");
    assert!(!cli.work().join("pki/ca.crt").exists());
}

#[test]
fn the_hint_for_an_existing_key_moves_it_aside() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    let key = cli.write("../config/etcdops/ca-keys/new.key", "an older key");
    let refusal = cli.run(["create-cluster", "--tls", "--plan"]).code(3).stderr;

    let hint = &refusal[refusal.find("mv -i").unwrap()..];
    let status = Command::new("sh").args(["-c", hint]).env("ROOT", cli.work().parent().unwrap()).status().unwrap();
    assert!(status.success(), "{hint}");

    assert_eq!(std::fs::read_to_string(key.with_extension("key.old")).unwrap(), "an older key");
    cli.run(["create-cluster", "--tls", "--plan"]).stderr_contains(&["A new CA will be created"]);
}
