//! `init HOST` on kubespray's layout, whose members have other names than their hosts.

use std::fs;

use etcdops::base::files::write_public;

use crate::support::lab::{Finished, Lab};

/// Both outputs on one line. The command must have ended with `code`.
#[track_caller]
fn said(ended: &Finished, code: i32) -> String {
    assert_eq!(ended.code, Some(code), "{ended:#?}");
    format!("{} {}", ended.stdout, ended.stderr).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn init_finds_the_ssh_aliases_of_addresses_or_names_the_line_to_add() {
    let lab = Lab::up(&["--layout", "kubespray"]);
    let run = |user: &str, words: &[&str]| {
        let words = [&["--unset=ETCDOPS_CONFIG", env!("CARGO_BIN_EXE_etcdops")], words].concat();
        Finished::from(lab.other_bastion(user).command("env", &words).output().unwrap())
    };
    let inventory =
        |user: &str| fs::read_to_string(lab.other_bastion(user).home().join(".config/etcdops/etcdops.yaml")).unwrap();
    run("aliases", &["init", "etcd-1", "--yes"]).expect_success();
    let written = inventory("aliases");
    assert!((1..=3).all(|number| written.contains(&format!("etcd{number}: {{ssh: etcd-{number},"))), "{written}");
    run("aliases", &["config", "check"]).expect_success();

    let (config, partial) = (lab.dir().join("ssh/config"), lab.dir().join("ssh/partial"));
    write_public(&partial, fs::read_to_string(config).unwrap().replace("Host etcd-3\n", "Host *.none\n").as_bytes())
        .unwrap();
    let shown = said(&run("partial", &["init", "etcd-1", "--yes", "--ssh-config", &partial.to_string_lossy()]), 0);
    assert!(shown.contains("etcd3: {ssh: NAME, ...}") && shown.contains("host key"), "{shown}");
    let written = inventory("partial");
    assert!(written.contains("etcd2: {ssh: etcd-2,") && written.contains("# add `ssh: NAME`"), "{written}");
}
