//! Backups that lack a part, and hosts that lack only some of their files.

use std::fs;
use std::path::PathBuf;

use etcdops::base::files::write_private;
use jiff::Timestamp;
use serde_json::Value;

use super::bastions::{copy_credentials_home, enable_file_backups};
use super::{CA_FILE, KEY_FILE};
use crate::lab::harness::output::ends;
use crate::lab::membership::fresh_host::{PackageState, reinstall};
use crate::support::lab::Lab;

const HOST: &str = "etcd-1";

#[test]
fn a_backup_without_ssh_has_the_last_description_and_health_reports_its_missing_files() {
    let lab = Lab::up(&["--members", "1", "--tls"]);
    enable_file_backups(&lab, "");
    take_backup(&lab);
    assert!(!reports_missing_files(&lab));

    let cut_at = Timestamp::now();
    lab.cut(HOST, &["--from", "bastion", "--port", "22", "--reject"]);
    take_backup(&lab);
    lab.heal(HOST);

    assert!(read_description_date(&lab) < cut_at);
    assert!(reports_missing_files(&lab));

    take_backup(&lab);
    assert!(read_description_date(&lab) > cut_at);
    assert!(!reports_missing_files(&lab));
}

#[test]
fn a_restore_puts_back_a_deleted_key_and_overwrites_no_file() {
    let lab = Lab::up(&["--members", "1", "--tls"]);
    enable_file_backups(&lab, "");
    lab.etcdctl(&["put", "kept", "yes"]);
    take_backup(&lab);

    lab.exec(HOST, &format!("echo '# Edited after the backup.' >>{CA_FILE}"));
    let describe = "cd /etc/etcd/pki && sha256sum * && stat -c '%n %U:%G %a' *";
    let before = lab.exec(HOST, describe);
    lab.exec(HOST, &format!("systemctl stop etcd && rm {KEY_FILE}"));

    lab.etcdops(&["recover", "--from-backup", "--yes"]).expect_success();

    assert_eq!(lab.exec(HOST, describe), before);
    assert!(lab.keys_of_voters(&[HOST]).contains("kept"));
}

#[test]
fn no_new_ca_is_offered_if_an_older_backup_has_the_key() {
    let lab = Lab::up(&["--members", "1", "--tls"]);
    copy_credentials_home(&lab);
    let key = lab.bastion().home().join("pki/ca.key");
    lab.put(&key, HOST, "/etc/etcd/pki/ca.key", "600");
    fs::remove_file(key).unwrap();
    enable_file_backups(&lab, "");
    take_backup(&lab);
    let complete = lab.newest_backup();

    lab.cut(HOST, &["--from", "bastion", "--port", "22", "--reject"]);
    take_backup(&lab);
    lab.heal(HOST);
    reinstall(&lab, HOST, PackageState::Stopped);

    let extract = format!("etcdops backups extract {complete} --files DIR");
    lab.etcdops(&["recover", "--from-backup", "--yes"]).assert_output(3, &[&extract]);

    lab.etcdops(&["recover", "--from-backup", &complete, "--yes"]).expect_success();
    lab.exec(HOST, "test $(stat -c %a /etc/etcd/pki/ca.key) = 600");
}

#[test]
fn the_plan_announces_the_defaults_if_the_backup_has_no_description() {
    let lab = Lab::up(&["--members", "1"]);
    take_backup(&lab);
    let path = find_newest_backup(&lab).join("manifest.json");
    reinstall(&lab, HOST, PackageState::Stopped);

    let plan = ends(&lab, &["recover", "--from-backup", "--plan"], 0);
    assert!(!plan.contains("defaults"), "{plan}");

    let mut manifest: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    manifest.as_object_mut().unwrap().remove("attachments").unwrap();
    write_private(&path, manifest.to_string().as_bytes()).unwrap();

    let plan = ends(&lab, &["recover", "--from-backup", "--plan"], 0);
    assert!(plan.contains("defaults"), "{plan}");
}

#[track_caller]
fn take_backup(lab: &Lab) {
    lab.etcdops(&["backup", "--yes"]).expect_success();
}

fn find_newest_backup(lab: &Lab) -> PathBuf {
    lab.bastion().home().join(".local/state/etcdops/backups/lab").join(lab.newest_backup())
}

/// When the settings in the newest backup were read from the host.
#[track_caller]
fn read_description_date(lab: &Lab) -> Timestamp {
    let text = fs::read(find_newest_backup(lab).join("cluster.json")).unwrap();
    let description: Value = serde_json::from_slice(&text).unwrap();

    let host = &description["hosts"][HOST];
    assert_eq!(host["settings"]["key-file"]["value"], KEY_FILE, "{description:#}");
    host["at"].as_str().unwrap().parse().unwrap()
}

fn reports_missing_files(lab: &Lab) -> bool {
    let health: Value = serde_json::from_str(&lab.etcdops(&["health", "-o", "json"]).stdout).unwrap();
    health["problems"].as_array().unwrap().iter().any(|problem| problem["code"] == "backup-lacks-files")
}
