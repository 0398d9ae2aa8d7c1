//! Encrypted backups: the backup store holds only the encrypted file. Its content is decrypted into a file without a
//! name, which disappears with this process, however it ends.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufWriter, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

use super::take::check_written;
use super::{BackupStore, backup_list, disk_error, refused, unnamed_file};
use crate::backup_list::StoredBackup;
use crate::base::directory;
use crate::base::encryption::{DecryptionError, PrivateKeys, Recipients, decrypt, encrypt, key_override};
use crate::base::files::nearest_existing_dir;
use crate::base::hash::{Blake3Writer, Sha256Writer};
use crate::etcd_files::keys::KeptHistory;
use crate::etcd_files::kubernetes::has_kubernetes;
use crate::etcd_files::manifest::{ENCRYPTED_SCHEMA, Encrypted};
use crate::etcd_files::{Manifest, compute_blake3};
use crate::op::{CallError, Fault, ProgressSink};
use crate::transport::lock;

/// How an operator can name a private key.
pub(super) const HOW: &str = "name the file of the private key: --identity FILE, $ETCDOPS_AGE_IDENTITY, or backups.encrypt.identity in the inventory";

/// Added to the name of a file that is encrypted.
const ENDING: &str = ".zst.age";
/// The level of zstd: a database of Kubernetes becomes as small as on higher levels, in half the time.
const LEVEL: i32 = 1;

/// The decrypted and the replayed files in use, by their source.
pub(super) type Decrypted = Arc<Mutex<HashMap<String, Weak<File>>>>;

/// The content of a backup, decrypted if necessary. Its path can be opened as long as this value exists.
#[derive(Clone, Debug)]
pub(crate) struct Plain {
    path: PathBuf,
    _file: Option<Arc<File>>,
}

impl Plain {
    fn of_unnamed(file: Arc<File>) -> Result<Self, CallError> {
        let path = unnamed_file::path(&file).map_err(|error| refused("read the backup", error))?;
        Ok(Self { path, _file: Some(file) })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl BackupStore {
    /// The private keys that were given to this command, or those of the configured file.
    pub(super) fn private_keys(&self) -> Result<Arc<PrivateKeys>, String> {
        if let Some(keys) = key_override() {
            return Ok(keys);
        }
        let path = self.encryption.identity.as_ref().ok_or("no private key is configured")?;
        PrivateKeys::read(path, None).map(Arc::new).map_err(|error| error.to_string())
    }

    /// Where a new backup is written: to a file in `dir`; if it will be encrypted, to a file without a name, which the
    /// caller must keep open.
    pub(super) fn new_file(&self, dir: &Path, name: &str, what: &str) -> Result<(PathBuf, Option<File>), CallError> {
        if self.encryption.to.is_empty() {
            return Ok((dir.join(name), None));
        }
        let file = unnamed_file::create(dir).map_err(|error| disk_error(what, dir, &error))?;
        Ok((unnamed_file::path(&file).map_err(|error| refused(what, error))?, Some(file)))
    }

    /// Puts the file into the directory of a new backup, and completes the manifest. The file is encrypted to the
    /// recipients in the inventory; if there are none, to `earlier_keys`, the keys to which it was encrypted before.
    pub(super) fn store(
        &self,
        file: &File,
        dir: &Path,
        earlier_keys: &[String],
        manifest: &mut Manifest,
        what: &str,
        watch: &dyn ProgressSink,
    ) -> Result<(), CallError> {
        let to = if self.encryption.to.is_empty() { earlier_keys } else { &self.encryption.to };
        if to.is_empty() {
            let path = dir.join(&manifest.file);
            return unnamed_file::link(file, &path).map_err(|error| disk_error(what, &path, &error));
        }

        let recipients =
            Recipients::read(to).map_err(|reason| refused(what, format!("cannot encrypt it: {reason}")))?;
        watch.line("compresses and encrypts it");
        manifest.file += ENDING;
        let path = dir.join(&manifest.file);
        let mut encrypted =
            write_encrypted(file, &path, &recipients).map_err(|error| disk_error(what, &path, &error))?;
        encrypted.content_read = manifest.verified.as_ref().map(|verified| verified.at);

        let written = directory::open(&path).map_err(|error| disk_error(what, &path, &error))?;
        let digest = compute_blake3(&written).map_err(|damage| refused(what, damage))?;
        check_written(digest == encrypted.blake3, what, &path)?;

        manifest.encrypted = Some(encrypted);
        ENCRYPTED_SCHEMA.clone_into(&mut manifest.schema);
        manifest.made_by = Some(env!("CARGO_PKG_VERSION").to_owned());
        Ok(())
    }

    /// The content of a backup. For a result of `replayed_to`, that includes the changes, with their whole history.
    pub(crate) fn plain(&self, backup: &StoredBackup) -> Result<Plain, CallError> {
        self.plain_with(backup, KeptHistory::All)
    }

    pub(super) fn plain_with(&self, backup: &StoredBackup, kept: KeptHistory) -> Result<Plain, CallError> {
        let revision = backup.manifest.content.revision;
        if !backup.needs_chain_for(revision) {
            return self.plain_file(backup);
        }

        let key = format!("{}@{revision}/{kept:?}", backup.path);
        let known = lock(&self.decrypted).get(&key).and_then(Weak::upgrade);
        if let Some(file) = known {
            return Plain::of_unnamed(file);
        }

        let what = format!("read the changes up to revision {revision}");
        let file = Arc::new(self.write_as_of(backup, revision, kept, &what)?.file);
        lock(&self.decrypted).insert(key, Arc::downgrade(&file));
        Plain::of_unnamed(file)
    }

    /// The content of the backup's own file. Parallel callers share one decrypted file.
    pub(super) fn plain_file(&self, backup: &StoredBackup) -> Result<Plain, CallError> {
        if let Some(file) = self.unpacked(backup) {
            return Plain::of_unnamed(file);
        }
        if backup.manifest.encrypted.is_none() {
            return Ok(Plain { path: PathBuf::from(&backup.path), _file: None });
        }
        let mut decrypted = lock(&self.decrypted);
        let known = decrypted.get(&backup.path).and_then(Weak::upgrade);
        let file = match known {
            Some(file) => file,
            None => {
                let file = Arc::new(self.decrypt(backup)?);
                decrypted.insert(backup.path.clone(), Arc::downgrade(&file));
                file
            }
        };
        Plain::of_unnamed(file)
    }

    /// The content of the encrypted backup whose file has this path; `None`: there is no such backup.
    pub(crate) fn plain_at(&self, path: &str) -> Result<Option<Plain>, CallError> {
        let dir = Path::new(path).parent();
        let dir = dir.filter(|dir| dir.parent() == Some(&self.dir));
        let name = dir.and_then(Path::file_name).and_then(|name| name.to_str());
        let Some(name) = name else { return Ok(None) };
        match backup_list::find(&self.dir, name)? {
            Some(backup) if backup.path == path && backup.manifest.encrypted.is_some() => self.plain(&backup).map(Some),
            _ => Ok(None),
        }
    }

    /// Tries to decrypt the beginning of the file; the error says what is missing.
    pub fn can_decrypt(&self, backup: &StoredBackup) -> Result<(), CallError> {
        if backup.manifest.encrypted.is_none() {
            return Ok(());
        }
        self.open(backup).map(drop)
    }

    fn open(&self, backup: &StoredBackup) -> Result<Box<dyn Read>, CallError> {
        unnamed_file::check_paths_supported()
            .map_err(|error| failed(backup, Fault::Unsupported, &error.to_string()))?;
        let file = directory::open(&backup.path)
            .map_err(|error| failed(backup, Fault::from_disk_error(&error), &error.to_string()))?;
        let keys = self.private_keys().map_err(|reason| failed(backup, Fault::Auth, &reason))?;
        decrypt(file, &keys).map_err(|reason| {
            let fault = match reason {
                DecryptionError::Damaged(_) => Fault::InvalidResponse,
                _ => Fault::Auth,
            };
            failed(backup, fault, &reason.to_string())
        })
    }

    fn decrypt(&self, backup: &StoredBackup) -> Result<File, CallError> {
        let on_disk = |error: &io::Error| failed(backup, Fault::from_disk_error(error), &error.to_string());
        let mut content = self.open(backup)?;
        if backup.manifest.encrypted.as_ref().is_some_and(|encrypted| encrypted.compressed) {
            content = Box::new(zstd::Decoder::new(content).map_err(|error| on_disk(&error))?);
        }
        let file = unnamed_file::create(&nearest_existing_dir(&self.dir)).map_err(|error| on_disk(&error))?;
        io::copy(&mut content, &mut &file).map_err(|error| match error.kind() {
            // age reports a changed or missing part with these kinds.
            io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => {
                failed(backup, Fault::InvalidResponse, &format!("it is damaged: {error}"))
            }
            _ => on_disk(&error),
        })?;
        Ok(file)
    }
}

fn failed(backup: &StoredBackup, fault: Fault, reason: &str) -> CallError {
    let what = format!("decrypt backup {}", backup.manifest.name);
    let to = backup.manifest.encrypted.as_ref().map_or_default(|encrypted| encrypted.to.as_slice());
    let reason = match fault {
        Fault::Auth => describe_missing_key(reason, to),
        _ => reason.to_owned(),
    };
    // Nothing was sent to a host yet.
    CallError { maybe_done: false, ..CallError::new(fault, what, &backup.path, reason) }
}

/// Adds to `reason` whose private key is needed, and how to name it.
pub(super) fn describe_missing_key(reason: &str, to: &[String]) -> String {
    let to: Vec<&str> = to.iter().map(|key| key_comment(key)).collect();
    format!("{reason}; it is encrypted to {}; {HOW}", to.join(", "))
}

/// The comment of an ssh key, which usually names its owner; other keys unchanged.
fn key_comment(key: &str) -> &str {
    let comment = key.splitn(3, ' ').nth(2).map(str::trim);
    comment.filter(|comment| !comment.is_empty()).unwrap_or(key)
}

/// Writes the encrypted file, private and synced to the disk.
fn write_encrypted(file: &File, to: &Path, recipients: &Recipients) -> io::Result<Encrypted> {
    let goal = directory::create_new(to)?;
    let goal = Sha256Writer::new(Blake3Writer::new(BufWriter::with_capacity(1 << 20, goal)));
    // Opened again, so that it is read from the beginning.
    let plain = unnamed_file::path(file).map_err(io::Error::other)?;
    let mut packed = zstd::stream::read::Encoder::new(directory::open(&plain)?, LEVEL)?;
    let (goal, sha256) = encrypt(&mut packed, goal, recipients)?.finish();
    let (goal, blake3) = goal.finish();
    let goal = goal.into_inner()?;
    goal.sync_all()?;
    Ok(Encrypted {
        size: goal.metadata()?.len(),
        sha256,
        blake3,
        to: recipients.names().to_vec(),
        content_read: None,
        kubernetes: has_kubernetes(&plain),
        compressed: true,
    })
}
