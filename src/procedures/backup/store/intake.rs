//! Imports or inspects backups made by other tools. The content is validated before the name.

use std::fs::{File, TryLockError};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

use jiff::Timestamp;

use super::check::damaged_error;
use super::fetch::with_identity;
use super::take::check_written;
use super::unpack::Unpacker;
use super::{
    ARCHIVE, BackupStore, CHUNK_SIZE, SNAPSHOT, backup_list, disk_error, pack, publish_backup, refused, stored_sha256,
    unnamed_file,
};
use crate::base::clock;
use crate::base::directory;
use crate::base::files::{free_space, nearest_existing_dir};
use crate::base::hash::{Sha256Writer, sha256_reader};
use crate::etcd_files::data_dir::V2_DIR;
use crate::etcd_files::form::{UnknownForm, detect_form};
use crate::etcd_files::source::FileSource;
use crate::etcd_files::{BackupList, BackupSource, Form, How, Inspected, Manifest, StoredBackup, archive, inspect_any};
use crate::op::backup_store::Add;
use crate::op::{CallError, Fault, NoProgress, ProgressSink, THIS_MACHINE};

/// The unpacked file to add.
pub(super) struct UnpackedFile {
    pub(super) file: File,
    pub(super) taken: Timestamp,
    /// It is the operator's own file, which must stay unchanged.
    is_theirs: bool,
    /// The digest of a file that was written here.
    sha256: Option<String>,
    /// Of an encrypted file: the public keys that belong to the private keys that decrypted it.
    keys: Vec<String>,
}

impl BackupStore {
    /// Adds a copy of the file, and checks that copy. The file itself stays unchanged.
    pub(super) fn add(&self, add: &Add, watch: &dyn ProgressSink) -> Result<StoredBackup, CallError> {
        let what = format!("add {} to the backups", add.from);
        if let Some(own) = backup_list::outside(Path::new(&add.from)).map_err(|reason| refused(&what, reason))? {
            return self.add_own(add, own, &what, watch);
        }

        let is_free = backup_list::is_name(&add.name) && backup_list::find(&self.dir, &add.name)?.is_none();
        let mut content = self.content(add, &what, watch)?;
        let all = backup_list::list(&self.dir)?;
        let twin = twin(&all, &content.file).map_err(|error| refused(&what, error.to_string()))?;
        if let Some(twin) = twin
            && add.reuse
        {
            return Ok(twin.clone());
        }
        if !is_free && !add.reuse {
            read(&content.file, &what)?;
            return Err(refused(&what, self.taken(&add.name, twin)));
        }

        let name = free(&self.dir, &add.name);
        let draft = self.begin_draft(&name, &what)?;
        if content.is_theirs {
            content = copy_to(&content, draft.dir(), watch)
                .map_err(|error| disk_error(&what, Path::new(&add.from), &error))?;
        }
        let found = read(&content.file, &what)?;
        let as_written = content.sha256.is_none() || content.sha256 == found.sha256;
        check_written(as_written, &what, Path::new(&add.from))?;

        let mut manifest = self.added_manifest(&name, found, content.taken);
        self.store(&content.file, draft.dir(), &content.keys, &mut manifest, &what, watch)?;
        publish_backup(draft, manifest, &what)
    }

    /// Adds a backup that etcdops itself has made, with all that is known of it.
    fn add_own(
        &self,
        add: &Add,
        mut own: StoredBackup,
        what: &str,
        watch: &dyn ProgressSink,
    ) -> Result<StoredBackup, CallError> {
        let all = backup_list::list(&self.dir)?;
        let twin = same_content(&all, &own.manifest);
        if let Some(twin) = twin
            && add.reuse
        {
            return Ok(twin.clone());
        }

        let name = free(&self.dir, &add.name);
        if !backup_list::is_name(&add.name) || name != add.name && !add.reuse {
            return Err(refused(what, self.taken(&add.name, twin)));
        }

        let draft = self.begin_draft(&name, what)?;
        own.manifest.name = name;
        self.duplicate(own, draft, what, watch)
    }

    /// The backup that `add` would make, or the one in the backup store with the same content, with `true`. Writes only
    /// temporary files.
    pub fn preview(&self, add: &Add) -> Result<(StoredBackup, bool), CallError> {
        let what = format!("read {} as a backup", add.from);
        if let Some(mut own) = self.own_backup(&add.from, &what)? {
            if let Some(twin) = same_content(&backup_list::list(&self.dir)?, &own.manifest) {
                return Ok((twin.clone(), true));
            }
            own.manifest.name = free(&self.dir, &add.name);
            return Ok((own, false));
        }
        let content = self.content(add, &what, &NoProgress)?;
        let all = backup_list::list(&self.dir)?;
        let twin = twin(&all, &content.file).map_err(|error| refused(&what, error.to_string()))?;
        if let Some(twin) = twin {
            return Ok((twin.clone(), true));
        }
        let found = read(&content.file, &what)?;
        let name = free(&self.dir, &add.name);
        let manifest = self.added_manifest(&name, found, content.taken);
        let path = add.from.clone();
        Ok((StoredBackup::new(manifest, path), false))
    }

    /// Why the backup cannot get this name.
    fn taken(&self, name: &str, twin: Option<&StoredBackup>) -> String {
        if !backup_list::is_name(name) {
            return backup_list::not_a_name(name);
        }
        match twin {
            Some(twin) => format!("it is already in the backup store as {}", twin.manifest.name),
            None => {
                format!("the backup store has another backup named {name}: add --name {}", free(&self.dir, name))
            }
        }
    }

    /// The file or directory of another tool, as a file in a form that the backup store keeps.
    ///
    /// Every command reads such a path through this function. It fails with `Fault::Unsupported` if the form is unknown.
    pub(super) fn content(&self, add: &Add, what: &str, watch: &dyn ProgressSink) -> Result<UnpackedFile, CallError> {
        let from = Path::new(&add.from);
        let unknown = |UnknownForm(reason)| CallError::new(Fault::Unsupported, what, THIS_MACHINE, reason);

        let content = if from.is_dir() {
            let reason = "it is not a data directory of etcd: it has neither member/snap nor member/wal";
            let member = pack::find_member_dir(from).ok_or_else(|| unknown(UnknownForm(reason.to_owned())))?;
            self.pack_directory(&member, add, watch).map_err(|error| format!("{}: {error}", add.from))
        } else {
            self.unpack_file(add, watch)
        };
        let content = content.map_err(|reason| refused(what, reason))?;

        let source = content.file.try_clone().and_then(FileSource::new).map_err(|error| refused(what, error))?;
        let form = if add.v2_backup { Form::V2Backup } else { detect_form(&source).map_err(unknown)? };
        if form != Form::V2Backup {
            return Ok(content);
        }
        self.move_to_v2_dir(content, &source).map_err(|reason| refused(what, reason))
    }

    fn pack_directory(&self, member: &Path, add: &Add, watch: &dyn ProgressSink) -> io::Result<UnpackedFile> {
        let file = unnamed_file::create(&nearest_existing_dir(&self.dir))?;
        let (sha256, taken) = pack::pack(member, add.wal_dir.as_deref(), file.try_clone()?, watch)?;
        let taken = taken.unwrap_or_else(clock::now);
        Ok(UnpackedFile { file, taken, is_theirs: false, sha256: Some(sha256), keys: Vec::new() })
    }

    /// Gives the output of `etcdctl backup` the layout that it has in the backup store.
    fn move_to_v2_dir(&self, content: UnpackedFile, source: &FileSource) -> Result<UnpackedFile, String> {
        if !archive::is_archive(source) {
            return Err("--v2-backup needs the directory that `etcdctl backup` wrote, or an archive of it".to_owned());
        }
        let entries = archive::entries(source).map_err(|damage| damage.to_string())?;
        if entries.iter().any(|entry| entry.path.starts_with(V2_DIR)) {
            return Ok(content);
        }

        let file = unnamed_file::create(&nearest_existing_dir(&self.dir)).map_err(|error| error.to_string())?;
        let sha256 =
            pack::repack_as_etcdctl_backup(&content.file, &entries, &file).map_err(|error| error.to_string())?;
        Ok(UnpackedFile { file, is_theirs: false, sha256: Some(sha256), ..content })
    }

    fn unpack_file(&self, add: &Add, watch: &dyn ProgressSink) -> Result<UnpackedFile, String> {
        let from = Path::new(&add.from);
        let metadata = std::fs::metadata(from).map_err(|error| error.to_string())?;
        let free = free_space(&self.dir).map_err(|error| error.to_string())?;
        let dir = nearest_existing_dir(&self.dir);

        if add.wal_dir.is_some() {
            return Err("--wal-dir needs a data directory, not a file".to_owned());
        }
        // A pipe or a device may never end.
        if !metadata.is_file() {
            return Err("it is neither a file nor a directory: write it to a file first".to_owned());
        }

        let file = directory::open(from).map_err(|error| error.to_string())?;
        at_rest(&file)?;
        let changed = metadata.modified().ok().and_then(|at| Timestamp::try_from(at).ok());
        let unpacked = Unpacker::new(&dir, free, self.private_keys(), watch).unpacked(&file)?;

        let packed = unpacked.as_ref().and_then(|unpacked| unpacked.modified);
        let was_encrypted = unpacked.as_ref().is_some_and(|unpacked| unpacked.was_encrypted);
        let keys = self.private_keys().ok().filter(|_| was_encrypted);
        Ok(UnpackedFile {
            keys: keys.map_or(Vec::new(), |keys| keys.public().to_vec()),
            is_theirs: unpacked.is_none(),
            file: unpacked.map_or(file, |unpacked| unpacked.file),
            // The file was packed after the backup was taken, so the earlier time counts.
            taken: packed.into_iter().chain(changed).min().unwrap_or_else(clock::now),
            sha256: None,
        })
    }

    pub(super) fn added_manifest(&self, name: &str, found: Inspected, taken: Timestamp) -> Manifest {
        let file = if found.form.is_archive() { ARCHIVE } else { SNAPSHOT };
        Manifest {
            taken,
            source: with_identity(&BackupSource::default(), found.identity),
            ..self.new_manifest(name, How::Added, None, file, found)
        }
    }
}

/// This name, or the first one with a number that no backup has.
pub(super) fn free(dir: &Path, name: &str) -> String {
    let next = (2..).map(|number| format!("{name}-{number}"));
    let mut names = std::iter::once(name.to_owned()).chain(next);
    names.find(|name| !dir.join(name).exists()).unwrap_or_default()
}

/// The undamaged backup with the same content as this one.
fn same_content<'s>(backup_list: &'s BackupList, own: &Manifest) -> Option<&'s StoredBackup> {
    let mut intact = backup_list.backups.iter().filter(|backup| backup.manifest.damage.is_none());
    intact.find(|backup| backup.manifest.sha256 == own.sha256)
}

/// The backup with the same bytes.
fn twin<'s>(backup_list: &'s BackupList, file: &File) -> io::Result<Option<&'s StoredBackup>> {
    let size = file.metadata()?.len();
    let alike = || backup_list.backups.iter().filter(|backup| backup.manifest.size == size);
    if alike().next().is_none() {
        return Ok(None);
    }
    let (digest, _) = sha256_reader(from_start(file)?)?;
    Ok(alike().find(|backup| backup.manifest.sha256 == digest))
}

pub(super) fn from_start(file: &File) -> io::Result<File> {
    let mut file = file.try_clone()?;
    file.seek(SeekFrom::Start(0))?;
    Ok(file)
}

/// Fails with `Fault::InvalidResponse` if the file is corrupt.
pub(super) fn read(file: &File, what: &str) -> Result<Inspected, CallError> {
    let file = file.try_clone().map_err(|error| refused(what, error))?;
    inspect_any(file).map_err(|damage| damaged_error(what.to_owned(), THIS_MACHINE.to_owned(), damage.to_string()))
}

fn copy_to(content: &UnpackedFile, dir: &Path, watch: &dyn ProgressSink) -> io::Result<UnpackedFile> {
    let total = content.file.metadata()?.len();
    let (file, digest) = copy_into(from_start(&content.file)?, total, dir, watch)?;
    Ok(UnpackedFile { file, sha256: Some(digest), is_theirs: false, taken: content.taken, keys: Vec::new() })
}

/// Copies `source` to a new file in the directory. Returns the file and its SHA-256. `total`: the expected number of
/// bytes, for the progress.
pub(super) fn copy_into(
    mut source: impl Read,
    total: u64,
    to: &Path,
    watch: &dyn ProgressSink,
) -> io::Result<(File, String)> {
    let mut goal = Sha256Writer::new(unnamed_file::create(to)?);
    let mut buffer = vec![0; CHUNK_SIZE];
    let mut done = 0;
    loop {
        let count = source.read(&mut buffer)?;
        if count == 0 {
            return Ok(goal.finish());
        }
        goal.write_all(&buffer[..count])?;
        done += count as u64;
        watch.bytes(done, Some(total));
    }
}

/// Refuses the database of a running etcd, which holds a lock on it: a copy would lack the last writes, or be torn. The shared lock
/// changes nothing.
fn at_rest(file: &File) -> Result<(), String> {
    match file.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Err(
            "etcd runs on it, and a copy would lack what was written last: take a snapshot instead (etcdops backup), or stop etcd first"
                .to_owned(),
        ),
        // Not every file system can lock files.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(()),
    }
}

/// Fails if the file of this backup has another digest than the known one.
pub(super) fn check_digest(backup: &StoredBackup, digest: &str, what: &str) -> Result<(), CallError> {
    let known = stored_sha256(&backup.manifest);
    if digest == known {
        return Ok(());
    }
    let reason = format!("its SHA-256 is {digest}, not {known}: it is damaged");
    Err(damaged_error(what.to_owned(), backup.path.clone(), reason))
}
