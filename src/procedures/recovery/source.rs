//! Where the backup of a restore comes from, and the conversions that make it restorable.

use std::path::{Path, PathBuf};

use crate::backup_list::chain::name_copy_at_revision;
use crate::backup_list::off_site::is_url;
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::files::sanitize_file_name;
use crate::etcd_files::{Form, Manifest, Rewound};
use crate::op::BackupStoreOp;
use crate::op::host::upgrade_backups::NAME_PREFIX;

/// The value of `--from-backup`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreSource {
    Newest,
    /// A backup in the backup store or off-site.
    Named(String),
    File(PathBuf),
    /// The URL of an off-site copy.
    Url(String),
    /// The directory of a backup that `kubeadm upgrade` left on a host.
    Kubeadm {
        host: String,
        path: String,
    },
}

impl RestoreSource {
    /// A local file takes precedence over everything else that the text could name.
    pub fn parse(text: &str) -> Self {
        if text.is_empty() {
            Self::Newest
        } else if Path::new(text).is_file() {
            Self::File(text.into())
        } else if is_url(text) {
            Self::Url(text.to_owned())
        } else if let Some(backup) = Self::parse_kubeadm_backup(text)
            && !Path::new(text).exists()
        {
            backup
        } else if text.contains('/') {
            Self::File(text.into())
        } else {
            Self::Named(text.to_owned())
        }
    }

    /// Parses `HOST:PATH`. The path may continue into the backup's directory, and is cut off after that directory.
    fn parse_kubeadm_backup(text: &str) -> Option<Self> {
        let (host, _) = text.split_once(":/")?;
        if host.contains('/') {
            return None;
        }

        let path = &text[host.len() + 1..];
        let name_start = path.find(&format!("/{NAME_PREFIX}"))? + 1;
        let name_end = path[name_start..].find('/').map_or(path.len(), |length| name_start + length);
        Some(Self::Kubeadm { host: host.to_owned(), path: path[..name_end].to_owned() })
    }
}

/// Makes a new backup from another one. The result is restored like any backup, so saved plans and resumed runs need
/// nothing else.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conversion {
    /// Takes the database out of a data directory.
    Extract,
    /// Gives the keys as of this revision, from the history in the file or from the chain.
    Rewind(u64),
    /// Writes the keys into a new database, which every etcd version can restore.
    Logical,
    DisableAuth,
}

impl Conversion {
    pub fn is_needed(self, from: &Manifest) -> bool {
        match self {
            Self::Extract => from.is_good() && from.is_cold(),
            Self::Rewind(_) => true,
            Self::Logical => !from.is_logical(),
            Self::DisableAuth => from.is_good() && from.content.auth,
        }
    }

    pub fn name(self, from: &str) -> String {
        sanitize_file_name(&match self {
            Self::Extract => format!("{from}-db"),
            Self::Rewind(revision) => name_copy_at_revision(from, revision),
            Self::Logical => format!("{from}-logical"),
            Self::DisableAuth => format!("{from}-no-auth"),
        })
    }

    /// The result of an earlier conversion of the same backup.
    pub fn existing<'s>(self, store: &'s BackupList, from: &Manifest) -> Option<&'s StoredBackup> {
        match self {
            Self::Extract => store.find_extracted_from(&from.name),
            Self::Logical => store.find_rewritten_from(&from.name),
            Self::DisableAuth => store.find_copy_without_auth(&from.name),
            Self::Rewind(revision) => {
                let found = store.find(&self.name(&from.name))?;
                is_rewound_from(&found.manifest, from, revision).then_some(found)
            }
        }
    }

    pub fn op(self, from: &str) -> BackupStoreOp {
        let name = self.name(from);
        let from = from.to_owned();
        match self {
            Self::Extract => BackupStoreOp::Extract { from, name },
            Self::Rewind(revision) => BackupStoreOp::Rewind { from, revision, name },
            Self::Logical => BackupStoreOp::Rewrite { from, name },
            Self::DisableAuth => BackupStoreOp::DisableAuth { from, name },
        }
    }

    /// The result, as far as it is known without the conversion. It keeps the path of `from`.
    pub fn preview(self, from: &StoredBackup) -> StoredBackup {
        let mut backup = match self {
            Self::Rewind(revision) if from.needs_chain_for(revision) => from.replayed_to(revision),
            _ => from.clone(),
        };
        let manifest = &mut backup.manifest;
        manifest.name = self.name(&from.manifest.name);

        if !manifest.is_restorable() {
            manifest.form = Form::Database;
            manifest.size = manifest.content.database_size;
            manifest.v2_data = false;
            manifest.forced = None;
            backup.is_forecast = true;
        }

        let extracted = manifest.extracted.get_or_insert_default();
        extracted.from.clone_from(&from.manifest.name);
        match self {
            Self::Extract => {}
            Self::Rewind(revision) => {
                extracted.rewound = Rewound::of(from.manifest.content.store_revision(), from.last_revision(), revision);
                manifest.content.revision = revision;
            }
            Self::Logical => extracted.logical = true,
            Self::DisableAuth => {
                extracted.auth_disabled = true;
                manifest.content.auth = false;
            }
        }
        backup
    }

    /// What the new backup contains, for messages.
    pub fn describe(self, from: &str) -> String {
        match self {
            Self::Extract => format!("the database of backup {from}"),
            Self::Rewind(revision) => format!("revision {revision} of backup {from}"),
            Self::Logical => format!("the keys of backup {from} in a form that any etcd version can restore"),
            Self::DisableAuth => format!("backup {from} with authentication disabled"),
        }
    }
}

/// Whether `result` is a good backup that was made by rewinding `source` to this revision.
fn is_rewound_from(result: &Manifest, source: &Manifest, revision: u64) -> bool {
    if result.replayed().is_some() {
        let is_of_source = result.extracted.as_ref().is_some_and(|extracted| extracted.from == source.name);
        return result.is_good() && is_of_source && result.content.store_revision() == revision;
    }

    let has_revision = result.rewound().is_some_and(|rewound| rewound.revision == revision);
    result.is_good() && result.taken == source.taken && has_revision
}

#[cfg(test)]
mod tests {
    use super::RestoreSource;

    #[test]
    fn each_form_of_a_source_is_recognized() {
        let path = "/etc/kubernetes/tmp/kubeadm-backup-etcd-2026-03-01-10-00-00";
        for rest in ["", "/", "/etcd/member"] {
            let expected = RestoreSource::Kubeadm { host: "cp-1".to_owned(), path: path.to_owned() };
            assert_eq!(RestoreSource::parse(&format!("cp-1:{path}{rest}")), expected);
        }
        for file in [path, "cp-1:/var/lib/etcd", "Cargo.toml"] {
            assert_eq!(RestoreSource::parse(file), RestoreSource::File(file.into()));
        }
        assert_eq!(RestoreSource::parse(""), RestoreSource::Newest);
        assert_eq!(RestoreSource::parse("nightly"), RestoreSource::Named("nightly".to_owned()));
        assert_eq!(RestoreSource::parse("s3://b/nightly"), RestoreSource::Url("s3://b/nightly".to_owned()));
    }
}
