//! A running `backup --follow`.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use etcdops::backup_list::StoredBackup;
use etcdops::procedures::backup::store::{list, read_follower_record};
use rustix::process::Signal;
use tempfile::NamedTempFile;

use super::cli::{Cli, binary_path};
use super::runs::signal;
use super::wait_until;

pub const ARGUMENTS: [&str; 3] = ["backup", "--follow", "--yes"];

/// It is killed when it is dropped.
pub struct Follower {
    child: Child,
    output: NamedTempFile,
}

impl Follower {
    /// Returns once it stores changes.
    pub fn start(cli: &Cli) -> Self {
        let mut follower = Self::spawn(cli.command_at(binary_path()).args(ARGUMENTS));
        follower.wait_for("Following ");
        follower
    }

    pub fn spawn(command: &mut Command) -> Self {
        let output = NamedTempFile::new().unwrap();
        let log = || fs::File::options().append(true).open(output.path()).unwrap();
        let child = command.stdin(Stdio::null()).stdout(log()).stderr(log()).spawn().unwrap();
        Self { child, output }
    }

    /// Its output so far, without the line breaks of wrapped text.
    pub fn output(&self) -> String {
        fs::read_to_string(self.output.path()).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
    }

    #[track_caller]
    pub fn wait_for(&mut self, text: &str) {
        wait_until(&format!("the follower prints `{text}`"), || {
            let exit = self.child.try_wait().unwrap();
            let is_printed = self.output().contains(text);
            assert!(is_printed || exit.is_none(), "the follower has exited with {exit:?}");
            is_printed
        });
    }

    /// Returns its exit code.
    pub fn stop(mut self, kind: Signal) -> Option<i32> {
        signal(&self.child, kind);
        wait_until("the follower exits", || self.child.try_wait().unwrap().is_some());
        self.child.wait().unwrap().code()
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let _already_exited = self.child.kill().and_then(|()| self.child.wait());
        if std::thread::panicking() {
            println!("the follower printed:\n{}", fs::read_to_string(self.output.path()).unwrap_or_default());
        }
    }
}

/// Waits until the follower has confirmed every write so far, and returns its base. `store` is the cluster's directory.
pub fn wait_until_stored(store: &Path) -> StoredBackup {
    let now = etcdops::base::clock::now();
    let mut base = None;
    wait_until("the follower has stored every write", || {
        let Some(record) = read_follower_record(store).filter(|record| record.confirmed >= now) else { return false };
        base = record.find_base(&list(store).unwrap()).cloned();
        base.is_some()
    });
    base.unwrap()
}

/// The names of the change files of a backup, in the order of their first revisions.
pub fn list_change_files(backup_dir: &Path) -> Vec<String> {
    let mut names = super::s3::entries(backup_dir);
    names.retain(|name| name.starts_with("changes-"));
    names.sort_by_key(|name| name.split('-').nth(1).unwrap().parse::<u64>().unwrap());
    names
}
