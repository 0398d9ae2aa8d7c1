//! Files and directories of a host.

use super::build::DATA_DIR;
use super::state::{FileEntry, SimHost, State};
use etcdops::base::hash::sha256_hex;
use etcdops::host::service::DiskState;
use etcdops::op::Fault;
use etcdops::op::host::{BOOT_ID, FileState, HostResponse, PathState, Restore};

/// The size of every data directory.
const DATA_BYTES: u64 = 20 << 20;

/// The directory of etcdops' own files on a simulated host.
pub(super) const STATE_ROOT: &str = "/var/lib/etcdops";

/// An error that does not name its host yet.
pub(super) type HostError = (Fault, String);

impl SimHost {
    pub(super) fn stat(&self, path: &str) -> PathState {
        if path == BOOT_ID {
            return PathState {
                kind: Some("file".to_owned()),
                content: Some(format!("boot-{}\n", self.boots)),
                ..PathState::default()
            };
        }

        let Some(entry) = self.files.get(path) else {
            return self.database(path).map_or_else(PathState::default, |data| PathState {
                kind: Some("file".to_owned()),
                size: DATA_BYTES,
                sha256: Some(sha256_hex(format!("database {data}").as_bytes())),
                ..PathState::default()
            });
        };

        let prefix = format!("{path}/");
        let children = self.files.range(prefix.clone()..).take_while(|(name, _)| name.starts_with(&prefix));
        let size = if entry.dir {
            entry.data.map_or(0, |_| DATA_BYTES)
                + children.clone().map(|(_, child)| child.content.len() as u64).sum::<u64>()
        } else {
            entry.content.len() as u64
        };

        PathState {
            kind: Some(if entry.dir { "dir" } else { "file" }.to_owned()),
            size,
            mode: entry.mode.clone(),
            owner: entry.owner.clone(),
            is_mount: self.mounts.contains(path),
            empty: if entry.dir {
                entry.data.is_none() && children.clone().next().is_none()
            } else {
                entry.content.is_empty()
            },
            modified: entry.modified,
            // An uploaded file stores only its digest.
            sha256: (!entry.dir).then(|| {
                let uploaded = entry.content.strip_prefix("sha256:").map(str::to_owned);
                uploaded.unwrap_or_else(|| sha256_hex(entry.content.as_bytes()))
            }),
            content: (!entry.dir).then(|| entry.content.clone()),
        }
    }

    /// The data directory whose database has this path.
    pub(super) fn database(&self, path: &str) -> Option<usize> {
        self.files.get(path.strip_suffix("/member/snap/db")?)?.data
    }

    /// A directory also exists if it is a standard one, or if it has files.
    fn has_dir(&self, path: &str) -> bool {
        let prefix = format!("{path}/");
        ["/var/lib", "/etc", "/run", "/srv", "/tmp"].contains(&path)
            || self.files.get(path).is_some_and(|entry| entry.dir)
            || self.files.keys().any(|name| name.starts_with(&prefix))
    }

    /// Whether the parent directory belongs to another account, so that `owner` cannot create `path`.
    pub(super) fn is_parent_owned_by_other(&self, path: &str, owner: &str) -> bool {
        let parent = path.rsplit_once('/').and_then(|(parent, _)| self.files.get(parent));
        parent.is_some_and(|parent| parent.dir && parent.owner != owner)
    }

    /// The disk that holds `path`: that of its directory, or the root disk.
    pub(super) fn disk_response(&self, path: &str) -> HostResponse {
        HostResponse::Disk(self.disk(path))
    }

    pub(super) fn disk(&self, path: &str) -> DiskState {
        let own = self.disks.iter().find(|(dir, _)| path.starts_with(dir.as_str()));
        DiskState {
            free: own.map_or(self.disk_free, |(_, free)| *free),
            total: self.disk_total,
            device: Some(own.map_or_else(|| "/".to_owned(), |(dir, _)| dir.clone())),
        }
    }

    /// etcd writes a new database next to the current one. If that does not fit on a separate disk, the temporary file
    /// remains and fills the disk.
    pub(super) fn defragment(&mut self, needed: u64) -> Result<(), String> {
        let path = format!("{DATA_DIR}/member/snap/db.tmp.473421858");
        let own = self.disks.iter_mut().find(|(dir, _)| path.starts_with(dir.as_str()));
        let Some((_, free)) = own.filter(|(_, free)| **free < needed) else {
            return Ok(());
        };
        self.defrag_leftovers.insert(path.clone(), std::mem::take(free));
        Err(format!("write {path}: no space left on device"))
    }

    pub(super) fn check_disk_space(&self, path: &str) -> Result<(), HostError> {
        if self.disk_free == 0 {
            return Err((Fault::DiskFull, format!("{path}: No space left on device")));
        }
        Ok(())
    }

    /// Refuses to overwrite a file that has changed since it was read.
    pub(super) fn check_unchanged(&self, path: &str, expected: Option<&FileState>) -> Result<(), HostError> {
        let text = self.files.get(path).map(|entry| entry.content.as_str());
        match expected {
            Some(expected) if *expected != FileState::from_content(text) => Err((
                Fault::Refused,
                format!("{path} has been changed by another program since it was looked at; it is left unchanged"),
            )),
            _ => Ok(()),
        }
    }

    pub(super) fn write_file(
        &mut self,
        path: &str,
        content: &str,
        mode: Option<&str>,
        owner: Option<&str>,
    ) -> Result<(), HostError> {
        self.check_disk_space(path)?;
        if self.files.get(path).is_some_and(|entry| entry.dir) {
            return Err((Fault::Refused, format!("{path} is a folder")));
        }

        let old = self.files.get(path);
        let owner =
            owner.map_or_else(|| old.map_or("root:root".to_owned(), |entry| entry.owner.clone()), str::to_owned);
        let mode = mode.map_or_else(|| old.map_or("644".to_owned(), |entry| entry.mode.clone()), str::to_owned);
        let mut entry = FileEntry::file(content, &owner);
        entry.mode = mode;
        self.files.insert(path.to_owned(), entry);
        Ok(())
    }

    /// Deletes a run's file and its stamp. Refuses directories and all other paths.
    pub(super) fn discard(&mut self, path: &str) -> Result<(), HostError> {
        if !path.starts_with("/var/lib/etcdops/") || self.files.get(path).is_some_and(|entry| entry.dir) {
            return Err((Fault::Refused, format!("{path} is not a file of this run")));
        }
        self.files.remove(path);
        self.files.remove(&Restore::stamp_path(STATE_ROOT, path));
        Ok(())
    }

    /// Like rename(2), but never replaces an existing path.
    pub(super) fn rename(&mut self, from: &str, to: &str) -> Result<(), HostError> {
        if !self.files.contains_key(from) {
            return Err((Fault::Missing, format!("{from} is not there")));
        }
        if self.files.contains_key(to) {
            return Err((Fault::Refused, format!("{to} already exists")));
        }
        if let Some((parent, _)) = to.rsplit_once('/')
            && !parent.is_empty()
            && !self.has_dir(parent)
        {
            return Err((Fault::Missing, format!("the folder {parent} is not there")));
        }
        if self.mounts.contains(from) {
            return Err((Fault::Unsupported, format!("{from} is a mount point and cannot be renamed")));
        }

        let prefix = format!("{from}/");
        let moved: Vec<String> =
            self.files.keys().filter(|name| *name == from || name.starts_with(&prefix)).cloned().collect();
        for name in moved {
            if let Some(entry) = self.files.remove(&name) {
                let new_path = format!("{to}{}", &name[from.len()..]);
                self.files.insert(new_path, entry);
            }
        }
        Ok(())
    }

    /// Renames a directory, and leaves an empty one in its place. The contents of a mount point move into a
    /// subdirectory instead.
    pub(super) fn move_aside(&mut self, path: &str, to: &str) -> Result<(), HostError> {
        if !self.mounts.contains(path) {
            let dir = self.files.get(path).filter(|entry| entry.dir);
            let empty = dir.map(|entry| FileEntry { mode: entry.mode.clone(), ..FileEntry::dir(&entry.owner) });
            self.rename(path, to)?;
            self.files.extend(empty.map(|empty| (path.to_owned(), empty)));
            return Ok(());
        }

        let name = to.rsplit('/').next().unwrap_or(to);
        let target = format!("{path}/{name}");
        let Some(entry) = self.files.get_mut(path) else {
            return Err((Fault::Missing, format!("{path} does not exist")));
        };
        let owner = entry.owner.clone();
        let data = entry.data.take();
        let aside = self.files.entry(target).or_insert_with(|| FileEntry::dir(&owner));
        aside.data = aside.data.or(data);
        Ok(())
    }

    /// Moves `path` to `old`, and `new` to `path`. For a mount point, moves the contents instead.
    pub(super) fn swap(&mut self, path: &str, new: &str, old: &str) -> Result<(), HostError> {
        if !self.files.contains_key(new) {
            if self.files.contains_key(path) {
                return Ok(());
            }
            return Err((Fault::Missing, format!("neither {new} nor {path} is there")));
        }

        if !self.mounts.contains(path) {
            if self.files.contains_key(path) {
                self.rename(path, old)?;
            }
            return self.rename(new, path);
        }

        self.move_aside(path, old)?;
        let Some(restored) = self.files.remove(new) else {
            return Ok(());
        };
        if let Some(entry) = self.files.get_mut(path) {
            entry.data = restored.data;
            entry.owner = restored.owner;
        }
        Ok(())
    }

    pub(super) fn set_owner(&mut self, path: &str, owner: &str, mode: Option<&str>) -> Result<(), HostError> {
        let prefix = format!("{path}/");
        let mut found = false;
        for (name, entry) in self.files.iter_mut() {
            if name == path || name.starts_with(&prefix) {
                found = true;
                owner.clone_into(&mut entry.owner);
                if let Some(mode) = mode
                    && name == path
                {
                    mode.clone_into(&mut entry.mode);
                }
            }
        }
        if found { Ok(()) } else { Err((Fault::Missing, format!("{path} does not exist"))) }
    }
}

impl State {
    /// Copies `file` from the host `from` to `path`, and verifies its digest.
    pub(super) fn relay_file(
        &mut self,
        host: usize,
        from: &str,
        file: &str,
        path: &str,
        sha256: &str,
    ) -> Result<(), HostError> {
        let Some(source) = self.find(from) else {
            return Err((Fault::Dns, format!("there is no host {from}")));
        };
        if let Some(fault) = self.shell_error(source, "read a file") {
            return Err((fault.fault, format!("{from}: {}", fault.message)));
        }

        let source_file = self.hosts[source].stat(file);
        match source_file.sha256 {
            None => Err((Fault::Missing, format!("{file} is not there on {from}"))),
            Some(found) if found != sha256 => {
                let reason = format!("the file that arrived has SHA-256 {found}, not {sha256}");
                Err((Fault::Refused, reason))
            }
            Some(_) => self.hosts[host].write_file(path, &format!("sha256:{sha256}"), Some("600"), None),
        }
    }

    /// The index of the data directory with which the host's unit would start.
    pub(super) fn current_data(&self, host: usize) -> Option<usize> {
        let path = self.unit_setting(host, "data-dir")?;
        self.hosts[host].files.get(&path)?.data
    }

    /// The host and path that currently hold a data directory.
    pub(super) fn locate_data(&self, data: usize) -> Option<(usize, String)> {
        self.hosts.iter().enumerate().find_map(|(index, host)| {
            let found = host.files.iter().find(|(_, entry)| entry.data == Some(data));
            found.map(|(path, _)| (index, path.clone()))
        })
    }
}
