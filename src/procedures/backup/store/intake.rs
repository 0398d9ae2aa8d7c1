//! Imports or inspects backups made by other tools. The content is validated before the name.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

use super::check::damaged_error;
use super::fetch::with_identity;
use super::search::search_directory;
use super::take::check_written;
use super::unpack::{Unpacked, Unpacker};
use super::{
    ARCHIVE, BackupStore, CHUNK_SIZE, SNAPSHOT, backup_list, disk_error, publish_backup, refused, stored_sha256,
    unnamed_file,
};
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::clock;
use crate::base::files::{free_space, nearest_existing_dir};
use crate::base::hash::{Sha256Writer, sha256_reader};
use crate::etcd_files::form::{UnknownForm, detect_form};
use crate::etcd_files::{BackupMethod, BackupSource, Form, Inspected, Manifest, Origin, inspect_any};
use crate::op::backup_store::Add;
use crate::op::{CallError, Fault, ProgressSink, THIS_MACHINE};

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
            content = copy_to(content, draft.dir(), watch)
                .map_err(|error| disk_error(&what, Path::new(&add.from), &error))?;
        }
        let found = read(&content.file, &what)?;
        let as_written = content.sha256.is_none() || content.sha256 == found.sha256;
        check_written(as_written, &what, Path::new(&add.from))?;

        let mut manifest = self.added_manifest(&name, found, &content);
        if let Ok(path) = unnamed_file::path(&content.file) {
            manifest.source.diverges_from = self.find_divergence(&manifest, &path);
        }

        // An encrypted file stays encrypted to the keys that have opened it.
        let keys = self.private_keys().ok().filter(|_| content.was_encrypted);
        let keys = keys.map_or(Vec::new(), |keys| keys.public().to_vec());
        self.store(&content.file, draft.dir(), &keys, &mut manifest, &what, watch)?;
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
        let mut backup = self.open_file(&add.from)?;
        if let Some(twin) = same_content(&backup_list::list(&self.dir)?, &backup.manifest) {
            return Ok((twin.clone(), true));
        }

        backup.manifest.name = free(&self.dir, &add.name);
        if backup.manifest.how == BackupMethod::Added
            && let Ok(plain) = self.plain(&backup)
        {
            backup.manifest.source.diverges_from = self.find_divergence(&backup.manifest, plain.path());
        }
        Ok((backup, false))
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
    pub(super) fn content(&self, add: &Add, what: &str, watch: &dyn ProgressSink) -> Result<Unpacked, CallError> {
        let from = Path::new(&add.from);
        let unknown = |UnknownForm(reason)| CallError::new(Fault::Unsupported, what, THIS_MACHINE, reason);
        let free = free_space(&self.dir).map_err(|error| refused(what, error))?;
        let unpacker = Unpacker::new(add, nearest_existing_dir(&self.dir), free, self.private_keys(), watch);

        let content = if from.is_dir() {
            let (tree, candidates) = search_directory(from).map_err(|error| refused(what, error))?;
            if candidates.is_empty() {
                let reason = "it is not a data directory of etcd, and contains no snapshot";
                return Err(unknown(UnknownForm(reason.to_owned())));
            }
            unpacker.open_directory(from, &tree, candidates)
        } else {
            unpacker.open_file(from)
        };
        let content = content.map_err(|reason| refused(what, reason))?;

        let source = content.source().map_err(|reason| refused(what, reason))?;
        let form = if add.v2_backup { Form::V2Backup } else { detect_form(&source).map_err(unknown)? };
        if form != Form::V2Backup {
            return Ok(content);
        }
        unpacker.move_to_v2_dir(content).map_err(|reason| refused(what, reason))
    }

    pub(super) fn added_manifest(&self, name: &str, found: Inspected, content: &Unpacked) -> Manifest {
        let is_data_dir = found.form.is_archive();
        let modified = content.modified.unwrap_or_else(clock::now);
        // A name may be in the local time of its host. A data directory may have been in use since it got its name.
        let date = content.metadata.date.as_ref().filter(|date| date.at <= modified && !is_data_dir);

        let origin = Origin {
            file: content.path.clone().filter(|_| !is_data_dir || !content.skipped.is_empty()),
            skipped: content.skipped.clone(),
            dated_by: date.map(|date| date.source.clone()),
            delta_revision: content.metadata.delta_revision.filter(|last| *last > found.content.store_revision()),
        };
        Manifest {
            taken: date.map_or(modified, |date| date.at),
            source: BackupSource { origin, ..with_identity(&BackupSource::default(), found.identity) },
            ..self.new_manifest(name, BackupMethod::Added, None, if is_data_dir { ARCHIVE } else { SNAPSHOT }, found)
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

fn copy_to(content: Unpacked, dir: &Path, watch: &dyn ProgressSink) -> io::Result<Unpacked> {
    let total = content.file.metadata()?.len();
    let (file, digest) = copy_into(from_start(&content.file)?, total, dir, watch)?;
    Ok(Unpacked { file, sha256: Some(digest), is_theirs: false, ..content })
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

/// Fails if the file of this backup has another digest than the known one.
pub(super) fn check_digest(backup: &StoredBackup, digest: &str, what: &str) -> Result<(), CallError> {
    let known = stored_sha256(&backup.manifest);
    if digest == known {
        return Ok(());
    }
    let reason = format!("its SHA-256 is {digest}, not {known}: it is damaged");
    Err(damaged_error(what.to_owned(), backup.path.clone(), reason))
}
