//! Decides whether the data directory that was found on a host is the one that etcd uses.

use std::path::Path;

use super::boot::{BootFault, StorageFault};
use super::{DirectoryObstacle, ServiceState};
use crate::cluster::host::ServiceKind;
use crate::host::settings::{Blocked, ConfigKind};

impl ServiceState {
    /// Why `data_dir` and `wal_dir` may not hold etcd's data, now or after its next start. No step may touch them then.
    pub fn data_dir_doubt(&self) -> Option<Blocked> {
        const NAME_IT: &str = "give etcd an absolute data-dir, or name it with `data_dir:` in the inventory";
        let doubt = |message: String, remedy: &str| Some(Blocked { message, remedy: remedy.to_owned() });

        if self.config.unmapped_data.is_some() {
            return self.config.unmapped_data.clone();
        }
        let Some(data) = &self.storage.data_dir else {
            return doubt("etcd's data directory is unknown".to_owned(), NAME_IT);
        };

        for (what, path) in std::iter::once(("data", data)).chain(self.storage.wal_dir.iter().map(|path| ("WAL", path)))
        {
            let is_literal = self.kind == ServiceKind::Process || self.storage.data_dir_exists;
            if path.contains(['$', '`']) && !is_literal {
                return doubt(
                    format!("the {what} directory {path} is computed when etcd starts"),
                    "write it as a literal path",
                );
            }
            if !path.starts_with('/') {
                return doubt(format!("the {what} directory {path} is relative to an unknown directory"), NAME_IT);
            }
            if let Some(source) = self.find_bind_mount_source(path) {
                let message = format!("the unit mounts {source} over the {what} directory {path}");
                return doubt(message, "remove that BindPaths= entry, and give etcd the path on the host");
            }
        }

        if let Some(volume) = self.find_unmounted_volume() {
            return doubt(volume.text(), &self.advise_mount(&volume));
        }

        if let Some(file) = &self.start_environment.needs.open_elsewhere {
            let message = format!("etcd has {file} open, which is not in the host's {data}");
            return doubt(message, "set data-dir in the unit to the host directory that etcd really uses");
        }

        let now = self.start_environment.running_data_dir.as_ref()?;
        let next = &self.start_environment.data_dir.as_ref()?.path;
        if now == next {
            return None;
        }
        let message = format!("etcd runs on {now}, but its next start uses {next}");
        doubt(message, &format!("set data-dir back to {now}"))
    }

    /// A volume that belongs at the data or WAL directory, and is not mounted. The real data is probably on it.
    pub fn find_unmounted_volume(&self) -> Option<DirectoryObstacle> {
        for fault in &self.boot_faults {
            if let BootFault::Storage { directory, mount_point, fault: StorageFault::Hidden { source } } = fault {
                let (path, mount_point, source) = (directory.clone(), mount_point.clone(), source.clone());
                return Some(DirectoryObstacle::NotMounted { path, mount_point, source });
            }
        }

        // `boot_faults` only covers directories that have data.
        let obstacle = self.storage.directories.obstacle.as_ref().filter(|_| self.storage.ids.is_none())?;
        matches!(obstacle, DirectoryObstacle::NotMounted { .. }).then(|| obstacle.clone())
    }

    /// etcd must not run while the volume is mounted over its files.
    pub fn advise_mount(&self, volume: &DirectoryObstacle) -> String {
        let remedy = volume.remedy(self.unit.user.as_deref().unwrap_or("root"));
        if self.is_active() { format!("stop etcd and {remedy}") } else { remedy }
    }

    /// The other directory that the unit's `BindPaths=` mounts at or above this path.
    fn find_bind_mount_source(&self, path: &str) -> Option<&str> {
        let units = self.config.files.iter().filter(|file| matches!(file.kind, ConfigKind::Unit | ConfigKind::DropIn));
        let lines = units.filter_map(|file| file.text.as_deref()).flat_map(str::lines);
        // An empty assignment resets the list.
        let lists =
            lines.rev().filter_map(|line| line.trim().strip_prefix("BindPaths=")).take_while(|list| !list.is_empty());
        lists.flat_map(str::split_whitespace).find_map(|entry| {
            let mut parts = entry.trim_matches('"').trim_start_matches('-').split(':');
            let source = parts.next()?;
            let target = Path::new(parts.next()?);
            (Path::new(source) != target && Path::new(path).starts_with(target)).then_some(source)
        })
    }
}
