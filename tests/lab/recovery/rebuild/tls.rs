//! All hosts and the bastion of a cluster with TLS and authentication are lost.

use std::fs;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::bastions::{Bucket, NewBastion};
use super::{Client, KEY_FILE, QUOTA, SHARED_NAME, read_host_state, run_on, runs_with};
use crate::lab::harness::data::{keys, put};
use crate::lab::membership::fresh_host::{PackageState, reinstall};
use crate::support::lab::Lab;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const SETTINGS: [&str; 3] = [QUOTA, "auto-compaction-retention=2h", "snapshot-count=4321"];

#[test]
fn two_commands_rebuild_the_cluster_from_the_bucket() {
    let lab = Lab::up(&["--tls", "--client-cert-auth", "--auth"]);
    let bucket = Bucket::set_up(&lab);
    lab.etcdops(&[&["settings", "set", "--yes"][..], &SETTINGS[..]].concat()).expect_success();
    lab.etcdops(&["certs", "enable", "--name", SHARED_NAME, "--yes"]).expect_success();
    give_key_attributes(&lab, "etcd-2");
    put(&lab, 0..5);
    let files = HOSTS.map(|host| describe_tls_files(&lab, host));
    let secrets = Secrets::read(&lab);

    lab.etcdops(&["backup", "--yes"]).expect_success();

    let copies = bucket.storage.copies("lab");
    assert!(copies.join(lab.newest_backup()).join("files.tar.age").exists());
    secrets.assert_absent_locally(&lab, &copies);
    secrets.assert_absent_locally(&lab, &lab.bastion().home().join(".local"));
    secrets.assert_absent_on_hosts(&lab);

    reinstall(&lab, "etcd-1", PackageState::Stopped);
    reinstall(&lab, "etcd-2", PackageState::Stopped);
    reinstall(&lab, "etcd-3", PackageState::Running);
    let bastion = NewBastion::replace_old(&lab, &bucket);

    bastion.init_from_bucket();
    let blank = HOSTS.map(|host| read_host_state(&lab, host));
    bastion.etcdops(&["recover", "--from-backup", "--plan"]).assert_output(0, &[KEY_FILE]);
    assert_eq!(HOSTS.map(|host| read_host_state(&lab, host)), blank);
    bastion.etcdops(&["recover", "--from-backup", "--yes"]).expect_success();

    // etcdctl has the old CA, the old client certificate and the old password.
    assert_eq!(lab.keys_of_voters(&HOSTS), keys(0..5));
    lab.try_etcdctl(&["--user=", "get", "key-0"]).assert_output(1, &["permission denied"]);
    for host in HOSTS {
        Client::original(&lab).connect(&bastion.machine, host, SHARED_NAME).expect_success();
        for setting in SETTINGS {
            assert!(runs_with(&lab, host, setting), "{host} lacks {setting}");
        }
    }

    assert_eq!(HOSTS.map(|host| describe_tls_files(&lab, host)), files);
    secrets.assert_absent_on_hosts(&lab);
    secrets.assert_absent_locally(&lab, &bastion.machine.home().join(".local"));

    bastion.etcdops(&["backup", "--yes"]).expect_success();
    bastion.etcdops(&["health"]).expect_success();
}

fn give_key_attributes(lab: &Lab, host: &str) {
    for tool in ["setfacl", "getfacl", "setfattr", "getfattr"] {
        let path = format!("/usr/bin/{tool}");
        lab.put(Path::new(&path), host, &path, "755");
    }
    lab.exec(host, &format!("chown daemon:etcd {KEY_FILE} && chmod 440 {KEY_FILE}"));
    lab.exec(host, &format!("setfacl -m u:backup:r {KEY_FILE}"));

    // Before Linux 6.6, a tmpfs has no attributes of this kind.
    let labelled = lab.try_exec(host, &format!("setfattr -n user.origin -v vault {KEY_FILE}"));
    assert!(labelled.code == Some(0) || labelled.stderr.contains("not supported"), "{labelled:#?}");
}

/// The digest, owner, mode and attributes of each file that etcd's settings name.
fn describe_tls_files(lab: &Lab, host: &str) -> String {
    let script = r#"set -e
        files=$(sed -n 's/^ETCD_[A-Z_]*_FILE=//p' /etc/default/etcd | tr -d "\"'" | sort -u)
        test -n "$files"
        sha256sum $files; stat -c '%n %U:%G %a' $files
        if command -v getfacl; then getfacl -p $files; getfattr --absolute-names --dump $files; fi"#;
    lab.exec(host, script)
}

/// Text that occurs only in a copy of a private key or of the password.
struct Secrets {
    /// One on each line, for grep.
    patterns: String,
}

impl Secrets {
    fn read(lab: &Lab) -> Self {
        let mut private_keys = HOSTS.map(|host| lab.exec(host, &format!("cat {KEY_FILE}"))).to_vec();
        for name in ["pki/ca.key", "pki/client.key"] {
            private_keys.push(fs::read_to_string(lab.dir().join(name)).unwrap());
        }

        let password = fs::read_to_string(lab.dir().join("password")).unwrap();
        let mut patterns = vec![password.trim().to_owned()];
        for key in &private_keys {
            let line = key.lines().nth(2).unwrap();
            patterns.push(line.to_owned());

            // A script may carry a file as base64, in which the line has one of three alignments.
            for start in 0..3 {
                patterns.push(STANDARD.encode(&line[start..start + 18]));
            }
        }
        Self { patterns: patterns.join("\n") }
    }

    #[track_caller]
    fn assert_absent_locally(&self, lab: &Lab, directory: &Path) {
        let arguments = ["-rlF", "-e", &self.patterns, directory.to_str().unwrap()];
        run_on(&lab.other_bastion("auditor"), "grep", &arguments).assert_output(1, &[]);
    }

    #[track_caller]
    fn assert_absent_on_hosts(&self, lab: &Lab) {
        let search = format!("grep -rlF -e '{}'", self.patterns);
        for host in HOSTS {
            lab.exec(host, &format!("{search} {KEY_FILE}"));
            lab.try_exec(host, &format!("{search} /var/lib/etcdops /tmp /var/tmp")).assert_output(1, &[]);
        }
    }
}
