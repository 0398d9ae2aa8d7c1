//! Simulates moving old data to an archive on another host.

use super::disk::HostError;
use super::state::{FileEntry, SimHost, State};
use etcdops::base::hash::sha256_hex;
use etcdops::op::host::{HostOp, OldDataState};
use etcdops::op::{self, Fault};

/// In bytes.
pub(super) const ARCHIVE_SIZE: u64 = 21 << 20;

impl State {
    /// The content of an archive of this data directory, represented by its digest.
    fn archive_content(&self, data: usize) -> String {
        let data = &self.data_dirs[data];
        let text = format!(
            "{:x} {:x} {} {} {} {:?}",
            data.cluster,
            data.member,
            data.term,
            data.commit,
            data.entries.len(),
            data.applied.writes
        );
        format!("sha256:{}", sha256_hex(text.as_bytes()))
    }

    pub(super) fn old_data(&self, host: usize, data_dir: &str) -> OldDataState {
        let entry = self.hosts[host].files.get(data_dir.trim_end_matches('/'));
        match entry {
            Some(entry) if entry.content == LINK => OldDataState {
                refusal: Some(format!("{data_dir}/member/wal is a symbolic link")),
                ..OldDataState::default()
            },
            Some(entry) if entry.data.is_some() => OldDataState {
                has_data: true,
                archive_size: ARCHIVE_SIZE,
                data_used: ARCHIVE_SIZE,
                wal_used: 0,
                refusal: None,
            },
            _ => OldDataState::default(),
        }
    }

    fn check_fenced_and_stopped(&self, host: usize) -> Result<(), HostError> {
        let host = &self.hosts[host];
        if !host.unit.fenced {
            return Err((Fault::Refused, "etcd is not fenced here any more".to_owned()));
        }
        if host.process.is_some() {
            return Err((Fault::Refused, "etcd runs".to_owned()));
        }
        Ok(())
    }

    pub(super) fn send_data(&mut self, host: usize, op: &HostOp) -> Result<(), HostError> {
        let HostOp::SendData(op::SendData { data_dir, to, path, .. }) = op else {
            return Ok(());
        };
        self.check_fenced_and_stopped(host)?;
        let Some(data) = self.hosts[host].files.get(data_dir).and_then(|entry| entry.data) else {
            return Err((Fault::Missing, format!("{data_dir} is not there")));
        };

        let Some(other) = self.find(to) else {
            return Err((Fault::Dns, format!("there is no host {to}")));
        };
        if let Some(fault) = self.shell_error(other, "take in what is sent") {
            return Err((fault.fault, format!("{to}: {}", fault.message)));
        }

        let archive = self.archive_content(data);
        let dir = path.rsplit_once('/').map_or("", |(dir, _)| dir);
        if !self.hosts[other].files.get(dir).is_some_and(|entry| entry.dir) {
            return Err((Fault::Missing, format!("the folder {dir} is not there")));
        }
        if self.hosts[other].files.contains_key(path) {
            return Err((Fault::Refused, format!("{path} already exists")));
        }
        self.hosts[other].write_file(path, &archive, Some("600"), None)
    }

    /// Deletes the data only if the archive on the other host is identical to it.
    pub(super) fn delete_data(&mut self, host: usize, op: &HostOp) -> Result<(), HostError> {
        let HostOp::DeleteData(op::DeleteData { data_dir, archive_host, archive_path, sha256, size, .. }) = op else {
            return Ok(());
        };
        let Some(other) = self.find(archive_host) else {
            return Err((Fault::Dns, format!("there is no host {archive_host}")));
        };
        if let Some(fault) = self.shell_error(other, "look at the archive") {
            return Err((fault.fault, format!("{archive_host}: {}", fault.message)));
        }

        let archive_file = self.hosts[other].stat(archive_path);
        if archive_file.sha256.as_ref() != Some(sha256) || archive_file.size != *size {
            return Err((Fault::Refused, format!("{archive_path} is not what was sent any more")));
        }

        self.check_fenced_and_stopped(host)?;
        let data = self.hosts[host].files.get(data_dir).and_then(|entry| entry.data);
        if data.is_some_and(|data| self.archive_content(data) != format!("sha256:{sha256}")) {
            return Err((Fault::Refused, format!("{data_dir} is not any more what was sent")));
        }

        if let Some(entry) = self.hosts[host].files.get_mut(data_dir) {
            entry.data = None;
        }
        Ok(())
    }

    /// Whether a complete archive of the data exists on a host or in the backup store.
    pub(super) fn is_archived(&self, data: usize) -> bool {
        if self.archives.iter().any(|(_, fetched)| *fetched == data) {
            return true;
        }
        let archive = self.archive_content(data);
        let mut files = self.hosts.iter().flat_map(|host| host.files.values());
        files.any(|entry| !entry.dir && entry.content == archive)
    }
}

impl SimHost {
    /// The paths of the archives of old data.
    pub(super) fn archives(&self) -> impl Iterator<Item = &String> {
        let is_archive = |path: &&String| !path.starts_with("/var/lib/etcdops/") && path.contains(".tar");
        self.files.keys().filter(is_archive)
    }
}

/// The content that marks a data directory whose WAL is a symbolic link.
pub(super) const LINK: &str = "link to elsewhere";

impl super::World {
    /// Creates an empty directory that belongs to root.
    pub fn make_dir(&self, host: &str, path: &str) {
        self.with_host(host, |state, index| {
            state.put_file(index, path, FileEntry::dir("root:root"));
        });
    }

    /// Turns the WAL directory into a symbolic link.
    pub fn symlink_wal(&self, host: &str) {
        self.with_host(host, |state, index| {
            if let Some(entry) = state.hosts[index].files.get_mut(super::build::DATA_DIR) {
                LINK.clone_into(&mut entry.content);
            }
        });
    }

    /// Whether the host has a data directory that a run has moved aside.
    pub fn has_old_data(&self, host: &str) -> bool {
        self.with_host(host, |state, index| {
            let mut files = state.hosts[index].files.iter();
            files.any(|(path, entry)| entry.dir && path.contains(".etcdops-") && entry.data.is_some())
        })
    }

    /// The archives of old data that the host keeps.
    pub fn archives(&self, host: &str) -> Vec<String> {
        self.with_host(host, |state, index| state.hosts[index].archives().cloned().collect())
    }
}
