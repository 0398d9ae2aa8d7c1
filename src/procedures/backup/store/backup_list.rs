//! Lists the backups in the store.

use std::io::{self, Read};
use std::path::Path;

use jiff::Timestamp;
use rustix::fs::OFlags;

use super::sharing::HOW_TO_SHARE;
use super::{describe_store, read_follower_record};
use crate::backup_list::chain::ChangeFiles;
use crate::backup_list::follower::FollowerRecord;
use crate::backup_list::off_site::sort_newest_first;
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::directory::{Directory, Entry};
use crate::base::format;
use crate::base::size::format_bytes;
use crate::etcd_files::{Manifest, manifest};
use crate::op::{CallError, Fault};

/// The manifest's file.
pub(super) const MANIFEST: &str = "manifest.json";

/// The longest manifest that is read, in bytes: real ones are far shorter.
pub(super) const LONGEST: u64 = 1 << 20;

/// Enough to read a usual manifest with one system call.
const USUAL_LENGTH: usize = 8 << 10;

/// Whether this can be the name of a backup: a visible directory, and no path.
pub(super) fn is_name(name: &str) -> bool {
    !name.is_empty()
        && name.len() <= 200
        && !name.starts_with('.')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:@+".contains(c))
}

/// The error if it cannot.
pub(super) fn not_a_name(name: &str) -> String {
    format!("`{name}` cannot be a name: use letters, digits and -_.:@+, with no dot at the beginning")
}

/// Whether this can be the name of a directory in the backup store, even if another program made it.
pub(super) fn is_dir(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('.') && !name.contains('/')
}

/// All backups, the newest first. A missing directory has none.
pub fn list(dir: &Path) -> Result<BackupList, CallError> {
    let failed = |error: &io::Error| {
        let is_denied = error.kind() == io::ErrorKind::PermissionDenied;
        let reason = if is_denied { format!("permission denied; {HOW_TO_SHARE}") } else { error.to_string() };
        CallError::new(Fault::Refused, "list the backups", describe_store(dir), reason)
    };
    let store = match Directory::open(dir) {
        Ok(store) => store,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BackupList::default()),
        Err(error) => return Err(failed(&error)),
    };
    let names = store.names().map_err(|error| failed(&error))?;

    let follower = read_follower_record(dir);
    let mut backup_list = BackupList::default();
    for name in names {
        let name = name.to_string_lossy();
        if !is_dir(&name) {
            continue;
        }
        match read_entry(&store.entry(&*name), &name, follower.as_ref()) {
            Ok(Some(kept)) => backup_list.backups.push(kept),
            Ok(None) => {}
            Err(reason) => backup_list.broken.push((name.into_owned(), reason)),
        }
    }

    sort_newest_first(&mut backup_list.backups);
    backup_list.broken.sort();
    Ok(backup_list)
}

/// The dates of the backups that are dated after `now`. They prove that a backup which is taken now is the newer one.
pub(super) fn list_dates_after(dir: &Path, now: Timestamp) -> Vec<Timestamp> {
    /// Keeps a manifest far below [`LONGEST`].
    const MAX_DATES: usize = 10_000;

    let backups = list(dir).unwrap_or_default().backups;
    let mut dates: Vec<Timestamp> = backups.iter().map(|backup| backup.manifest.taken).collect();
    dates.retain(|taken| *taken > now);
    dates.dedup();
    dates.truncate(MAX_DATES);
    dates
}

/// One backup; a directory without a manifest is not one.
pub fn find(dir: &Path, name: &str) -> Result<Option<StoredBackup>, CallError> {
    if !is_name(name) {
        return Ok(None);
    }
    read(dir, name).map_err(|reason| unreadable(dir, name, reason))
}

/// The manifest of a backup as its file has it.
pub(super) fn stored_manifest(dir: &Path, name: &str) -> Result<Option<Manifest>, CallError> {
    if !is_name(name) {
        return Ok(None);
    }
    let Some(entry) = locate(dir, name).map_err(|reason| unreadable(dir, name, reason))? else { return Ok(None) };
    let opened = open_backup(&entry, name).map_err(|reason| unreadable(dir, name, reason))?;
    Ok(opened.map(|opened| opened.manifest))
}

fn unreadable(dir: &Path, name: &str, reason: String) -> CallError {
    CallError::new(Fault::InvalidResponse, format!("read the manifest of backup {name}"), describe_store(dir), reason)
}

/// A backup that etcdops has made, outside of the backup store; `path`: its directory, or the file in it.
pub(super) fn outside(path: &Path) -> Result<Option<StoredBackup>, String> {
    let path = std::path::absolute(path).map_err(|error| error.to_string())?;
    let is_dir = path.is_dir();
    let own = if is_dir { Some(path.as_path()) } else { path.parent() };
    let place = own.and_then(|own| Some((own.parent()?, own.file_name()?.to_str()?)));
    let Some((dir, name)) = place else { return Ok(None) };
    match read(dir, name) {
        Ok(found) => Ok(found.filter(|kept| is_dir || Path::new(&kept.path) == path)),
        Err(reason) if is_dir => Err(reason),
        // The file of another program may lie next to anything.
        Err(_) => Ok(None),
    }
}

struct OpenBackup {
    directory: Directory,
    /// As its file has it.
    manifest: Manifest,
}

/// Turns the errors that mean "not a backup" into `None`.
fn unless_absent<T>(result: io::Result<T>, path: &Path) -> Result<Option<T>, String> {
    match result {
        Ok(found) => Ok(Some(found)),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Err(error.to_string()),
        Err(error) => Err(format!("{}: {error}", path.display())),
    }
}

fn locate(dir: &Path, name: &str) -> Result<Option<Entry>, String> {
    let path = dir.join(name);
    unless_absent(Entry::at(&path), &path)
}

fn open_backup(entry: &Entry, name: &str) -> Result<Option<OpenBackup>, String> {
    let path = entry.path().join(MANIFEST);
    let Some(directory) = unless_absent(entry.open_directory(), &path)? else { return Ok(None) };
    let Some(text) = unless_absent(read_manifest_text(&directory), &path)? else { return Ok(None) };

    let manifest = parse(&text, name, &path.to_string_lossy())?;
    Ok(Some(OpenBackup { directory, manifest }))
}

fn read_manifest_text(directory: &Directory) -> io::Result<Vec<u8>> {
    let mut text = Vec::with_capacity(USUAL_LENGTH);
    directory.entry(MANIFEST).open(OFlags::RDONLY)?.take(LONGEST + 1).read_to_end(&mut text)?;
    if text.len() as u64 > LONGEST {
        return Err(io::Error::other(format!("the file is larger than {}", format_bytes(LONGEST))));
    }
    Ok(text)
}

fn read(dir: &Path, name: &str) -> Result<Option<StoredBackup>, String> {
    let Some(entry) = locate(dir, name)? else { return Ok(None) };
    read_entry(&entry, name, read_follower_record(dir).as_ref())
}

/// The follower writes its record after the files. Read before them, the record shows whether the last ones are lost.
fn read_entry(entry: &Entry, name: &str, follower: Option<&FollowerRecord>) -> Result<Option<StoredBackup>, String> {
    let Some(OpenBackup { directory, mut manifest }) = open_backup(entry, name)? else { return Ok(None) };
    let file = directory.entry(&manifest.file);
    let size = manifest.stored_size();
    manifest.damage = manifest.damage.or_else(|| incomplete(&file, size));
    let backup = StoredBackup::new(manifest, file.path().to_string_lossy().into_owned());

    let names = directory.names().map_err(|error| format!("{}: {error}", entry.path().display()))?;
    let changes = ChangeFiles::from_names(names.iter().filter_map(|name| name.to_str()));
    Ok(Some(backup.with_chain(&changes, follower.map_or(0, |record| record.known_end_of(name)))))
}

/// The manifest in the directory `name`, here or elsewhere. `place`: its path, for errors.
pub(super) fn parse(text: &[u8], name: &str, place: &str) -> Result<Manifest, String> {
    let wrong = |error: serde_json::Error| format!("{place}: {error}");
    let check_format = |schema: &str, made_by: Option<&str>| {
        format::parse_format_version(Some(schema), manifest::FORMAT, made_by)
            .map_err(|reason| format!("{place}: {reason}"))
    };

    let manifest: Manifest = match serde_json::from_slice(text) {
        Ok(manifest) => manifest,
        Err(error) => {
            // A newer format is the better explanation.
            let header: ManifestHeader = serde_json::from_slice(text).map_err(wrong)?;
            check_format(&header.schema, header.made_by.as_deref())?;
            return Err(wrong(error));
        }
    };

    check_format(&manifest.schema, manifest.made_by.as_deref())?;
    if manifest.name != name || !is_name(name) || !is_name(&manifest.file) {
        return Err(format!("{place} belongs to backup {}: rename the directory to match", manifest.name));
    }
    Ok(manifest)
}

/// The fields that the manifests of every format have.
#[derive(serde::Deserialize)]
struct ManifestHeader {
    schema: String,
    #[serde(default)]
    made_by: Option<String>,
}

/// Describes what is wrong with the backup file. An interrupted copy may leave the manifest, whose name sorts first,
/// with a truncated file.
fn incomplete(file: &Entry, size: u64) -> Option<String> {
    match file.open(OFlags::RDONLY).and_then(|file| file.metadata()) {
        Ok(metadata) if metadata.len() == size => None,
        Ok(metadata) => Some(format!("it has {} bytes, not {size}", metadata.len())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Some("the file is gone".to_owned()),
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Some(error.to_string()),
        // That the file cannot be read now says nothing about it.
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup_list::samples::sample;
    use crate::base::files::write_private;

    /// Makes a directory with the manifest of backup `name`, and its file with this size.
    fn put(backup_store: &Path, dir: &str, name: &str, size: Option<u64>) {
        let own = backup_store.join(dir);
        std::fs::create_dir(&own).unwrap();
        let manifest = serde_json::to_vec(&sample(name, Timestamp::UNIX_EPOCH).manifest).unwrap();
        write_private(&own.join(MANIFEST), &manifest).unwrap();
        if let Some(size) = size {
            let file = own.join("snapshot.db");
            write_private(&file, b"").unwrap();
            let file = std::fs::File::options().write(true).open(file).unwrap();
            file.set_len(size).unwrap();
        }
    }

    /// Otherwise it would be the newest backup: a recovery would take it, and the rules would delete others for it.
    #[test]
    fn the_remains_of_an_interrupted_copy_are_not_a_backup() {
        let root = tempfile::tempdir().unwrap();
        put(root.path(), "whole", "whole", Some(20_512));
        put(root.path(), "short", "short", Some(512));
        put(root.path(), "bare", "bare", None);
        let backup_list = list(root.path()).unwrap();
        let damage = |name: &str| backup_list.find(name).unwrap().manifest.damage.as_deref();
        assert_eq!(damage("whole"), None);
        assert_eq!(damage("short"), Some("it has 512 bytes, not 20512"));
        assert_eq!(damage("bare"), Some("the file is gone"));
        let newest = backup_list.newest_verified(None, Timestamp::MAX).unwrap();
        assert_eq!(newest.manifest.name, "whole");
    }

    #[test]
    fn a_newer_format_is_refused_with_the_version_to_install() {
        let root = tempfile::tempdir().unwrap();
        put(root.path(), "new", "new", None);
        let path = root.path().join("new").join(MANIFEST);
        let text = std::fs::read_to_string(&path).unwrap();
        let newer = text.replace("etcdops/backup/v1", "etcdops/backup/v9").replacen('{', "{\"made_by\": \"7.1.0\",", 1);
        write_private(&path, newer.as_bytes()).unwrap();
        let (_, reason) = list(root.path()).unwrap().broken.remove(0);
        assert!(reason.contains("format is 9") && reason.contains("install etcdops 7.1.0 or newer"), "{reason}");
    }

    #[test]
    fn renamed_directory_is_reported() {
        let root = tempfile::tempdir().unwrap();
        put(root.path(), "before the upgrade", "b", None);
        put(root.path(), ".hidden", "c", None);
        std::fs::create_dir(root.path().join("notes of ours")).unwrap();
        let backup_list = list(root.path()).unwrap();
        assert!(backup_list.backups.is_empty(), "{backup_list:?}");
        let [(name, reason)] = backup_list.broken.as_slice() else {
            panic!("{backup_list:?}");
        };
        assert_eq!(name, "before the upgrade");
        assert!(reason.contains("belongs to backup b: rename the directory to match"), "{reason}");
    }
}
