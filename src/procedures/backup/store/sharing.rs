//! A backup store that the accounts of one Unix group share.

use std::path::{Path, PathBuf};

use rustix::fs::Access;

use super::backup_list;
use super::intact_attachments::IntactAttachments;
use super::{BackupStore, CHECK_FILE_SERVER, STORE_TIMEOUT, file_error, follow, off_site, refused, undo_records};
use crate::backup_list::StoredBackup;
use crate::base::directory::{self, Directory};
use crate::base::files::{create_private_dir, nearest_existing_dir, read_limited, scratch_dir, write_private};
use crate::base::group::Group;
use crate::base::machine::NeedsLinux;
use crate::base::quote::quote;
use crate::cluster::host::ClusterConfig;
use crate::op::CallError;

/// The last known state that an operator has accepted or restored.
const ACCEPTED: &str = ".accepted.json";

/// How to get access to the backup store of another account.
pub(super) const HOW_TO_SHARE: &str =
    "to share the store, set `backups.group` in the inventory, and take a backup as the owner of the store";

/// Why this account cannot add backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoAccess {
    pub reason: String,
    pub hint: String,
}

impl BackupStore {
    /// `None`: the store is private.
    fn group(&self) -> Result<Option<Group>, NoAccess> {
        let Some(name) = &self.group else { return Ok(None) };
        match Group::find(name) {
            Some(group) if group.includes_this_process() => Ok(Some(group)),
            Some(_) => Err(NoAccess {
                reason: format!("cannot use the backup store: this account is not in the group {name}"),
                hint: format!("run `usermod -aG {name} ACCOUNT` as root, then log in again"),
            }),
            None => Err(NoAccess {
                reason: format!("cannot use the backup store: the group {name} does not exist"),
                hint: format!("correct `backups.group` in the inventory, or run as root: groupadd {name}"),
            }),
        }
    }

    /// Checks that this account may add backups. It changes nothing.
    pub fn check_access(self) -> Result<(), NoAccess> {
        let checked = self.unless_hung(STORE_TIMEOUT, Self::check_permissions);
        checked.map_err(|reason| NoAccess { reason, hint: CHECK_FILE_SERVER.to_owned() })?
    }

    fn check_permissions(&self) -> Result<(), NoAccess> {
        self.group()?;
        if !self.encryption.to.is_empty() {
            super::unnamed_file::check_paths_supported().map_err(|error| NoAccess {
                reason: format!("cannot use the backup store: {error}"),
                hint: NeedsLinux::HINT.to_owned(),
            })?;
        }

        if let Err(error) = Directory::open(&self.dir)
            && error.kind() == std::io::ErrorKind::InvalidInput
        {
            return Err(NoAccess {
                reason: format!("cannot use the backup store: {error}"),
                hint: format!(
                    "check who created the link, then replace it with a directory or a bind mount: ls -ld {}",
                    quote(&self.dir.to_string_lossy())
                ),
            });
        }

        let directory = nearest_existing_dir(&self.dir);
        if rustix::fs::access(&directory, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK)
            != Err(rustix::io::Errno::ACCESS)
        {
            return Ok(());
        }

        let hint = match &self.group {
            _ if !self.dir.parent().is_some_and(|store| directory.starts_with(store)) => {
                "create the directory of `backups.store` for this account or its group".to_owned()
            }
            Some(group) => {
                let group = quote(group);
                let directory = quote(&directory.to_string_lossy());
                format!("run as root: chgrp {group} {directory} && chmod 2770 {directory}")
            }
            None => HOW_TO_SHARE.to_owned(),
        };
        Err(NoAccess {
            reason: format!("cannot write to the backup store: permission denied for {}", directory.display()),
            hint,
        })
    }

    /// Creates the store's directory if it is missing, and returns the group that shares it.
    pub(super) fn create(&self, what: &str) -> Result<Option<Group>, CallError> {
        let group = self.group().map_err(|denied| refused(what, denied.reason))?;
        let created = group.map_or_else(|| create_private_dir(&self.dir), |group| group.create_dir(&self.dir));
        created.map(|()| group).map_err(|error| file_error(what, &error))
    }

    /// Opens all that this account has in the store to the group, including backups from before the store was shared.
    pub(crate) fn share_own_entries(&self) {
        let (Ok(Some(group)), Ok(directory)) = (self.group(), Directory::open(&self.dir)) else { return };
        // After an error, the next change tries again. A restore plan names every backup that it cannot read.
        let _ = self.share_entries(group, &directory);
        let undo = directory.entry(undo_records::DIRECTORY);
        let _ = group.share_entry(&undo, 0).and_then(|()| self.share_entries(group, &undo.open_directory()?));
    }

    /// Drafts, backups of other clusters and files of other programs stay as they are.
    fn share_entries(&self, group: Group, directory: &Directory) -> std::io::Result<()> {
        let names = directory.names()?;
        for name in names.iter().filter_map(|name| name.to_str()) {
            let entry = directory.entry(name);
            let manifest = || backup_list::stored_manifest(entry.path().parent()?, name).ok()?;
            if [off_site::RECORD, off_site::LOCK, follow::RECORD, follow::LOCK].contains(&name)
                || name.starts_with(undo_records::KEY_LIST_PREFIX)
                || manifest().is_some_and(|manifest| manifest.cluster == self.cluster)
            {
                let _ = group.share_entry(&entry, 1);
            }
        }
        Ok(())
    }

    /// The text of the accepted state, if there is one.
    pub fn accepted_state(&self) -> Option<Vec<u8>> {
        read_limited(&self.dir.join(ACCEPTED), backup_list::LONGEST).ok()
    }

    pub fn set_accepted_state(&self, text: &[u8]) -> Result<(), CallError> {
        const WHAT: &str = "record the accepted state";
        let group = self.create(WHAT)?;
        let path = self.dir.join(ACCEPTED);
        let share = |()| group.map_or(Ok(()), |group| group.share(&path, 0));
        write_private(&path, text).and_then(share).map_err(|error| file_error(WHAT, &error))
    }
}

/// Returns the cluster's directory in its backup store, and guards all later access to it against links.
pub fn register(cluster: &ClusterConfig) -> Option<PathBuf> {
    cluster.backup_store_dir().inspect(|path| directory::register_store(path, cluster.backups.group.is_some()))
}

/// Where a temporary etcd keeps its data. etcd and its tools follow links, so they never run in a shared store.
pub fn workspace(store: &Path) -> PathBuf {
    if is_private(store) { store.to_owned() } else { scratch_dir() }
}

fn is_private(path: &Path) -> bool {
    Directory::open(path).is_ok_and(|directory| !directory.is_shared())
}

/// Makes a backup available at `target` to another process, and returns the path of its file there.
///
/// `target` becomes a link. A backup in a shared store is copied instead, because its path could be redirected.
pub fn link_or_copy(backup: &StoredBackup, target: &Path) -> std::io::Result<PathBuf> {
    let file = std::path::absolute(&backup.path)?;
    let source = file.parent().ok_or(std::io::ErrorKind::NotFound)?;
    if is_private(source) {
        std::os::unix::fs::symlink(source, target)?;
    } else {
        create_private_dir(target).map_err(std::io::Error::other)?;
        for name in [backup.manifest.file.as_str(), backup_list::MANIFEST] {
            std::io::copy(&mut directory::open(source.join(name))?, &mut directory::create_new(&target.join(name))?)?;
        }
        let copied = IntactAttachments::read(backup).and_then(|intact| intact.write_to(target, "copy the backup"));
        copied.map_err(|error| std::io::Error::other(error.to_string()))?;
    }
    Ok(target.join(&backup.manifest.file))
}
