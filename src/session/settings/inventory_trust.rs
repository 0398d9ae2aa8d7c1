//! Checks who can write an inventory found in the current directory, because its commands run as the current user.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::process::{getegid, geteuid, getgroups};

use super::Environment;

/// Bits of a file's mode.
const GROUP_WRITABLE: u32 = 0o020;
const WORLD_WRITABLE: u32 = 0o002;

/// The users and groups that may write an inventory which is used without being named.
#[derive(Clone, Debug)]
pub(super) struct TrustedWriters {
    users: Vec<u32>,
    groups: Vec<u32>,
}

impl TrustedWriters {
    /// Trusts root, this user, and the invoking user under sudo. Their groups are trusted too, because checkouts are
    /// often group-writable.
    pub(super) fn from_process(environment: &Environment) -> Self {
        let user = geteuid();
        let sudo_id = |name: &str| environment.get(name).filter(|_| user.is_root())?.parse().ok();
        let groups = getgroups().unwrap_or_default().into_iter().chain([getegid()]);
        Self {
            users: [0, user.as_raw()].into_iter().chain(sudo_id("SUDO_UID")).collect(),
            groups: groups.map(rustix::process::Gid::as_raw).chain(sudo_id("SUDO_GID")).collect(),
        }
    }

    /// Also trusts the owner of an inventory that is in use, who can already run commands through it.
    #[must_use]
    pub(super) fn with_owner_of(mut self, inventory: &Path) -> Self {
        if let Ok(metadata) = fs::metadata(inventory) {
            self.users.push(metadata.uid());
        }
        self
    }

    /// Why another user may have written this file, or put it there.
    pub(super) fn find_reason_for_distrust(&self, file: &Path) -> Option<String> {
        let dir = file.parent()?;
        let dir = dir.canonicalize().unwrap_or_else(|_| dir.to_owned());
        self.describe_untrusted_writer(&dir).or_else(|| self.describe_untrusted_writer(file))
    }

    pub(super) fn describe_untrusted_writer(&self, path: &Path) -> Option<String> {
        let metadata = fs::metadata(path).ok()?;
        let name = path.display();
        let user = metadata.uid();
        let group = metadata.gid();
        if !self.users.contains(&user) {
            return Some(format!("{name} is owned by another user (UID {user})."));
        }
        if metadata.mode() & WORLD_WRITABLE != 0 {
            return Some(format!("{name} is world-writable."));
        }
        let has_untrusted_group = metadata.mode() & GROUP_WRITABLE != 0 && !self.groups.contains(&group);
        has_untrusted_group.then(|| format!("{name} is writable by a group that you are not in (GID {group})."))
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, set_permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::base::files::write_private;

    #[test]
    fn an_inventory_that_others_can_write_must_be_named() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("etcdops.yaml");
        let own = TrustedWriters::from_process(&Environment::default());
        assert_eq!(own.find_reason_for_distrust(&file), None, "it is not there");
        write_private(&file, b"clusters: {}\n").unwrap();
        let mode = |path: &Path, mode: u32| set_permissions(path, Permissions::from_mode(mode)).unwrap();
        let reason = |writers: &TrustedWriters| writers.find_reason_for_distrust(&file).unwrap_or_default();

        // As git leaves it with umask 002.
        mode(dir.path(), 0o775);
        mode(&file, 0o664);
        assert_eq!(reason(&own), "");
        let no_groups = TrustedWriters { users: own.users.clone(), groups: Vec::new() };
        assert!(reason(&no_groups).contains("you are not in"), "{}", reason(&no_groups));
        let no_users = TrustedWriters { users: Vec::new(), groups: own.groups.clone() };
        assert!(reason(&no_users).contains("owned by another user"), "{}", reason(&no_users));
        mode(&file, 0o666);
        assert!(reason(&own).contains("world-writable"), "{}", reason(&own));
        // As /tmp.
        mode(&file, 0o600);
        mode(dir.path(), 0o1777);
        assert!(reason(&own).contains("world-writable"), "{}", reason(&own));
    }
}
