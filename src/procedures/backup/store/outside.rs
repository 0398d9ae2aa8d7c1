//! Reads a backup that is given as a path, in any form that `backups add` accepts. Nothing is added to the backup store.
//!
//! Such a backup has its path as its name. No name in the store has a slash.

use std::collections::HashMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use super::check::damaged_error;
use super::intake::{check_digest, read};
use super::{BackupStore, backup_list, refused};
use crate::backup_list::StoredBackup;
use crate::base::directory;
use crate::base::files::scratch_dir;
use crate::base::hash::sha256_reader;
use crate::cluster::host::{Encrypt, Keep};
use crate::op::backup_store::Add;
use crate::op::{CallError, NoProgress};
use crate::transport::lock;

/// The verified files by path, each with its unpacked content. They stay open, so that a command reads one version of a file.
pub(super) type OpenFiles = Arc<Mutex<HashMap<String, (StoredBackup, Option<Arc<File>>)>>>;

/// Whether the name of a backup is a path.
pub fn is_path(name: &str) -> bool {
    name.contains('/')
}

impl BackupStore {
    /// A backup store without a cluster, for reading files. It unpacks them in the directory for temporary files.
    pub fn for_files(identity: Option<PathBuf>, tools: Option<PathBuf>) -> Self {
        Self {
            dir: scratch_dir(),
            cluster: String::new(),
            group: None,
            encryption: Encrypt { to: Vec::new(), identity },
            file_encryption: Encrypt::default(),
            decrypted: Arc::default(),
            files: Arc::default(),
            tools,
            keep: Keep::default(),
            off_site: Vec::new(),
        }
    }

    /// Unpacks and verifies the file or directory, once.
    pub fn open_file(&self, path: &str) -> Result<StoredBackup, CallError> {
        if let Some((backup, _)) = lock(&self.files).get(path) {
            return Ok(backup.clone());
        }
        let what = format!("read {path} as a backup");
        let (mut backup, file) = match self.own_backup(path, &what)? {
            Some(own) => (own, None),
            None => {
                let add = Add { from: path.to_owned(), ..Add::default() };
                let content = self.content(&add, &what, &NoProgress)?;
                let manifest = self.added_manifest(path, read(&content.file, &what)?, &content);
                (StoredBackup::new(manifest, path.to_owned()), Some(Arc::new(content.file)))
            }
        };
        if let Some(reason) = backup.manifest.damage {
            return Err(damaged_error(what, backup.path, reason));
        }
        path.clone_into(&mut backup.manifest.name);
        lock(&self.files).insert(path.to_owned(), (backup.clone(), file));
        Ok(backup)
    }

    /// The backup of etcdops at this path, with its manifest, if there is one. Its file must match the manifest.
    fn own_backup(&self, path: &str, what: &str) -> Result<Option<StoredBackup>, CallError> {
        let Some(mut own) = backup_list::outside(Path::new(path)).map_err(|reason| refused(what, reason))? else {
            return Ok(None);
        };
        let digest = directory::open(&own.path).and_then(sha256_reader).map_err(|error| refused(what, error))?.0;
        check_digest(&own, &digest, what)?;
        own.undecryptable = self.can_decrypt(&own).err().map(|error| error.message);
        Ok(Some(own))
    }

    /// The unpacked content of a backup from [`Self::open_file`]. A preview changes its name, but keeps its path.
    pub(super) fn unpacked(&self, backup: &StoredBackup) -> Option<Arc<File>> {
        lock(&self.files).get(&backup.path)?.1.clone()
    }

    /// The backup with this name or path.
    pub(crate) fn named(&self, name: &str, what: &str) -> Result<StoredBackup, CallError> {
        if is_path(name) { self.open_file(name) } else { self.kept(name, what) }
    }
}
