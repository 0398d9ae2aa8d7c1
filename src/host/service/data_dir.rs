//! Decides whether the data directory that was found on a host is the one that etcd uses.

use std::path::Path;

use super::ServiceState;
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
            if !path.starts_with('/') {
                return doubt(format!("the {what} directory {path} is relative to an unknown directory"), NAME_IT);
            }
            let is_literal = self.kind == ServiceKind::Process || self.storage.data_dir_exists;
            if path.contains(['$', '`']) && !is_literal {
                return doubt(
                    format!("the {what} directory {path} is computed when etcd starts"),
                    "write it as a literal path",
                );
            }
            if let Some(source) = self.find_bind_mount_source(path) {
                let message = format!("the unit mounts {source} over the {what} directory {path}");
                return doubt(message, "remove that BindPaths= entry, and give etcd the path on the host");
            }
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
        doubt(message, &format!("set data-dir back to {now}, or stop etcd and move the data"))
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
