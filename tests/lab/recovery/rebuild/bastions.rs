//! The bastion that takes the backups, and the one that replaces it.

use std::fs;

use super::run_on;
use crate::support::keys::key;
use crate::support::lab::{Bastion, Finished, Forward, Lab};
use crate::support::s3::{BUCKET, KEY, SECRET, Storage};

/// The private age key, in the home directory of a bastion.
const IDENTITY: &str = "backups.key";

pub fn edit_inventory(lab: &Lab, edit: impl FnOnce(String) -> String) {
    let path = lab.dir().join("etcdops.yaml");
    let text = fs::read_to_string(&path).unwrap();
    fs::write(path, edit(text)).unwrap();
}

/// Gives the lab's bastion its own TLS files and password, which it can lose. The lab keeps those of etcdctl.
pub fn copy_credentials_home(lab: &Lab) {
    let shared = lab.dir().display().to_string();
    let script = format!(
        "mkdir pki; cp -p {shared}/pki/ca.* {shared}/pki/client.* pki
        if [ -e {shared}/password ]; then cp -p {shared}/password .; fi"
    );
    run_on(lab.bastion(), "sh", &["-ec", &script]).expect_success();

    let home = lab.bastion().home().display().to_string();
    for name in ["pki", "password"] {
        edit_inventory(lab, |text| text.replace(&format!("{shared}/{name}"), &format!("{home}/{name}")));
    }
}

/// Makes the backups of the lab's bastion encrypted, and with host files. `more` adds keys to `backups`.
pub fn enable_file_backups(lab: &Lab, more: &str) {
    let identity = lab.bastion().home().join(IDENTITY);
    let recipient = key(&identity);

    let encrypt = format!("{{to: {recipient}, identity: {}}}", identity.display());
    edit_inventory(lab, |text| format!("{text}    backups: {{encrypt: {encrypt}, files: true{more}}}\n"));
}

/// A bucket that all bastions of a lab can reach.
pub struct Bucket {
    pub storage: Storage,
    _forward: Forward,
}

impl Bucket {
    /// Makes the lab's bastion copy its backups, with their host files, to a new bucket.
    pub fn set_up(lab: &Lab) -> Self {
        let storage = Storage::start();
        let forward = lab.forward_to_test(&storage.address());
        let bucket = Self { storage, _forward: forward };

        copy_credentials_home(lab);
        enable_file_backups(lab, &format!(", copies: {}", bucket.storage.place("")));
        bucket.grant_access(lab.bastion());
        bucket
    }

    fn grant_access(&self, bastion: &Bastion) {
        let address = self.storage.address();
        let script = format!(
            r"umask 077; mkdir .aws
            printf '[default]\naws_access_key_id = {KEY}\naws_secret_access_key = {SECRET}\n' >.aws/credentials
            printf '[default]\nendpoint_url = http://{address}\n' >.aws/config"
        );
        run_on(bastion, "sh", &["-ec", &script]).expect_success();
    }
}

/// It starts with only the age key and the access to the bucket, and does not know the lab's inventory.
pub struct NewBastion {
    pub machine: Bastion,
    ssh_config: String,
}

impl NewBastion {
    /// Deletes the inventory and the home directory of the lab's bastion.
    pub fn replace_old(lab: &Lab, bucket: &Bucket) -> Self {
        let machine = lab.other_bastion("new");
        let old_home = lab.bastion().home();
        fs::copy(old_home.join(IDENTITY), machine.home().join(IDENTITY)).unwrap();
        bucket.grant_access(&machine);

        // `Lab::etcdctl_at` reads the scheme from the inventory.
        edit_inventory(lab, |_| "# This cluster had https:// URLs.\n".to_owned());
        fs::remove_dir_all(old_home).unwrap();

        Self { machine, ssh_config: lab.dir().join("ssh/config").display().to_string() }
    }

    pub fn etcdops(&self, arguments: &[&str]) -> Finished {
        let prefix = ["--unset=ETCDOPS_CONFIG", "timeout", "--kill-after=5", "300", env!("CARGO_BIN_EXE_etcdops")];
        run_on(&self.machine, "env", &[&prefix[..], arguments].concat())
    }

    #[track_caller]
    pub fn init_from_bucket(&self) {
        let place = format!("s3://{BUCKET}/etcd");
        let init = ["init", "--from-backup", &place, "--identity", IDENTITY, "--ssh-config", &self.ssh_config, "--yes"];
        self.etcdops(&init).expect_success();
    }
}
