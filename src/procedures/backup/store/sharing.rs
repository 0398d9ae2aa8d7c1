//! A backup store that the accounts of one Unix group share.

use std::path::Path;

use rustix::fs::Access;

use super::shelf::{self, MANIFEST};
use super::{CHECK_FILE_SERVER, Library, STORE_TIMEOUT, off_site, on_disk, refused, undo_records};
use crate::base::files::{create_private_dir, existing_folder, write_private};
use crate::base::group::Group;
use crate::base::quote::quote;
use crate::op::CallError;

/// The last known state that an operator has accepted or restored.
const ACCEPTED: &str = ".accepted.json";

/// How to get access to the backup store of another account.
pub(super) const HOW_TO_SHARE: &str =
    "to share the store, set `backups.group` in the inventory, and take a backup as the owner of the store";

/// Why this account cannot add backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoAccess {
    pub why: String,
    pub hint: String,
}

impl Library {
    /// `None`: the store is private.
    fn group(&self) -> Result<Option<Group>, NoAccess> {
        let Some(name) = &self.group else { return Ok(None) };
        match Group::find(name) {
            Some(group) if group.includes_this_process() => Ok(Some(group)),
            Some(_) => Err(NoAccess {
                why: format!("cannot use the backup store: this account is not in the group {name}"),
                hint: format!("run `usermod -aG {name} ACCOUNT` as root, then log in again"),
            }),
            None => Err(NoAccess {
                why: format!("cannot use the backup store: the group {name} is not in /etc/group"),
                hint: format!(
                    "create the group, or set `backups.group` to the number that `getent group {name}` prints"
                ),
            }),
        }
    }

    /// Checks that this account may add backups. It changes nothing.
    pub fn check_access(self) -> Result<(), NoAccess> {
        let checked = self.unless_hung(STORE_TIMEOUT, Self::check_permissions);
        checked.map_err(|why| NoAccess { why, hint: CHECK_FILE_SERVER.to_owned() })?
    }

    fn check_permissions(&self) -> Result<(), NoAccess> {
        self.group()?;
        let directory = existing_folder(&self.folder);
        if rustix::fs::access(&directory, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK)
            != Err(rustix::io::Errno::ACCESS)
        {
            return Ok(());
        }
        let hint = match &self.group {
            _ if !self.folder.parent().is_some_and(|store| directory.starts_with(store)) => {
                "create the directory of `backups.store` for this account or its group".to_owned()
            }
            Some(group) => {
                let (group, directory) = (quote(group), quote(&directory.to_string_lossy()));
                format!("run as root: chgrp {group} {directory} && chmod 2770 {directory}")
            }
            None => HOW_TO_SHARE.to_owned(),
        };
        Err(NoAccess {
            why: format!("cannot write to the backup store: permission denied for {}", directory.display()),
            hint,
        })
    }

    /// Creates the store's directory if it is missing, and returns the group that shares it.
    pub(super) fn create(&self, what: &str) -> Result<Option<Group>, CallError> {
        let group = self.group().map_err(|denied| refused(what, denied.why))?;
        let created = group.map_or_else(|| create_private_dir(&self.folder), |group| group.create_dir(&self.folder));
        created.map(|()| group).map_err(|error| on_disk(what, &error))
    }

    /// Opens all that this account has in the store to the group, including backups from before the store was shared.
    pub(crate) fn share_own_entries(&self) {
        let (Ok(Some(group)), Ok(entries)) = (self.group(), std::fs::read_dir(&self.folder)) else { return };
        for entry in entries.flatten() {
            if is_of_etcdops(&entry.path(), &entry.file_name().to_string_lossy()) {
                // The next change tries again, and a restore plan names every backup that it cannot read.
                let _ = group.share(&entry.path(), 2);
            }
        }
    }

    /// The text of the accepted state, if there is one.
    pub fn accepted_state(&self) -> Option<Vec<u8>> {
        let path = self.folder.join(ACCEPTED);
        path.metadata().ok().filter(|file| file.is_file() && file.len() <= shelf::LONGEST)?;
        std::fs::read(path).ok()
    }

    pub fn set_accepted_state(&self, text: &[u8]) -> Result<(), CallError> {
        const WHAT: &str = "record the accepted state";
        let (group, path) = (self.create(WHAT)?, self.folder.join(ACCEPTED));
        let share = |()| group.map_or(Ok(()), |group| group.share(&path, 0));
        write_private(&path, text).and_then(share).map_err(|error| on_disk(WHAT, &error))
    }
}

/// Drafts stay private, and files of other programs stay as they are.
fn is_of_etcdops(path: &Path, name: &str) -> bool {
    [off_site::RECORD, off_site::LOCK, undo_records::DIRECTORY].contains(&name)
        || name.starts_with(undo_records::KEY_LIST_PREFIX)
        || shelf::is_name(name) && path.join(MANIFEST).is_file()
}
