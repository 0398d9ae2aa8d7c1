//! The directories that must be created before etcd can start.

use crate::base::quote::{join, quote};

/// What a stopped unit lacks. Empty while etcd runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directories {
    /// Parents come first.
    pub missing: Vec<NewDirectory>,
    /// The unit's `Group=`.
    pub group: Option<String>,
    /// Why nothing may be created.
    pub obstacle: Option<DirectoryObstacle>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NewDirectory {
    pub path: String,
    /// It gets etcd's user and mode 0700. Any other directory gets root and mode 0755.
    pub is_private: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DirectoryObstacle {
    /// The path is on a volume that `source` declares, and that is not mounted.
    NotMounted {
        path: String,
        mount_point: String,
        source: String,
    },
    /// The path is missing below `/mnt` or `/media`, where nothing is mounted.
    NoVolume {
        path: String,
    },
    DanglingLink {
        link: String,
        target: String,
    },
    /// A missing entry of `ReadWritePaths=` that may be a file.
    UnknownKind {
        path: String,
    },
}

impl DirectoryObstacle {
    pub fn text(&self) -> String {
        match self {
            Self::NotMounted { path, mount_point, source } => {
                format!("the volume for {path} is not mounted ({mount_point} in {source})")
            }
            Self::NoVolume { path } => format!("{path} does not exist, and no volume is mounted there"),
            Self::DanglingLink { link, target } => format!("{link} is a link to {target}, which does not exist"),
            Self::UnknownKind { path } => format!("{path} does not exist, but the unit lists it in ReadWritePaths="),
        }
    }

    /// The fix on the host, for etcd's `user`.
    pub fn remedy(&self, user: &str) -> String {
        match self {
            Self::NotMounted { mount_point, source, .. } => {
                let (mount, remove) = match source.rsplit('/').next().filter(|name| *name != "fstab") {
                    Some(unit) => (join(["systemctl", "start", unit]), format!("delete {}", quote(source))),
                    None => (join(["mount", mount_point]), format!("remove its line from {source}")),
                };
                format!("run `{mount}`, or {remove} if the volume is permanently lost")
            }
            Self::NoVolume { path } | Self::DanglingLink { target: path, .. } => {
                let create = join(["install", "-d", "-m", "700", "-o", user, path]);
                format!("mount the volume, or create the directory with `{create}`")
            }
            Self::UnknownKind { path } => format!("create {}, or remove it from the unit", quote(path)),
        }
    }
}

impl Directories {
    /// The directories that etcdops creates. None if that could hide a volume.
    pub fn to_create(&self) -> &[NewDirectory] {
        if self.obstacle.is_some() { &[] } else { &self.missing }
    }

    pub fn lacks(&self, path: &str) -> bool {
        self.missing.iter().any(|directory| directory.path == path)
    }
}
