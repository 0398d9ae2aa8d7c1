//! Verifies the attachments of a backup, and carries the intact ones to a copy of it.
//!
//! A damaged attachment is left out, because the data must stay restorable. One that cannot be read now is an error.

use std::io::{self, Read};
use std::path::Path;

use rustix::fs::{FileType, OFlags};

use super::bucket::ObjectBucket;
use super::{file_error, unreadable};
use crate::backup_list::StoredBackup;
use crate::base::directory::Entry;
use crate::base::files::write_private;
use crate::base::hash::sha256_hex;
use crate::base::size::format_bytes;
use crate::etcd_files::host_files;
use crate::etcd_files::manifest::attachments::{Attachment, Attachments, DESCRIPTION_FILE};
use crate::op::{CallError, ProgressSink};

const MAX_DESCRIPTION_SIZE: u64 = 4 << 20;
/// age adds a header, and 16 bytes for each 64 KiB.
const MAX_ENCRYPTED_FILES_SIZE: u64 = host_files::MAX_SIZE + (1 << 20);

/// The attachments that match their manifest, in memory. Host files are still encrypted.
pub(super) struct IntactAttachments {
    /// For the manifest of a directory that has `files`.
    pub(super) listed: Attachments,
    /// The content of each, with its file name.
    pub(super) files: Vec<(&'static str, Vec<u8>)>,
    /// What is wrong with the others.
    pub(super) damage: Vec<String>,
}

impl IntactAttachments {
    /// Reads them from the directory of a backup on this machine.
    pub(super) fn read(backup: &StoredBackup) -> Result<Self, CallError> {
        let listed = &backup.manifest.attachments;
        let mut intact = Self::new(listed);
        for (file, expected) in listed.list() {
            intact.add(file, read_local(backup, file, expected)?);
        }
        Ok(intact)
    }

    pub(super) async fn download(bucket: &ObjectBucket, copy: &StoredBackup) -> Result<Self, CallError> {
        let listed = &copy.manifest.attachments;
        let mut intact = Self::new(listed);
        for (file, expected) in listed.list() {
            intact.add(file, read_off_site(bucket, &copy.manifest.name, file, expected).await?);
        }
        Ok(intact)
    }

    fn new(listed: &Attachments) -> Self {
        Self { listed: listed.clone(), files: Vec::new(), damage: Vec::new() }
    }

    fn add(&mut self, file: &'static str, content: Content) {
        match content {
            Content::Intact(bytes) => self.files.push((file, bytes)),
            Content::Damaged(reason) => self.leave_out(file, reason),
        }
    }

    fn leave_out(&mut self, file: &str, reason: String) {
        if file == DESCRIPTION_FILE {
            self.listed.description = None;
        } else if let Some(lost) = self.listed.files.take() {
            for host in lost.hosts {
                self.listed.unsaved.insert(host, reason.clone());
            }
        }
        self.damage.push(reason);
    }

    pub(super) fn report_damage(&self, backup: &str, watch: &dyn ProgressSink) {
        for reason in &self.damage {
            watch.line(&format!("skipping an attachment of backup {backup}: {reason}"));
        }
    }

    /// Returns what the manifest in `dir` must list.
    pub(super) fn write_to(self, dir: &Path, what: &str) -> Result<Attachments, CallError> {
        for (file, content) in &self.files {
            write_private(&dir.join(file), content).map_err(|error| file_error(what, &error))?;
        }
        Ok(self.listed)
    }
}

/// Copies the intact attachments of a local backup to `dir`. Returns what the manifest there must list.
pub(super) fn copy_attachments(
    from: &StoredBackup,
    dir: &Path,
    what: &str,
    watch: &dyn ProgressSink,
) -> Result<Attachments, CallError> {
    let intact = IntactAttachments::read(from)?;
    intact.report_damage(&from.manifest.name, watch);
    intact.write_to(dir, what)
}

/// An attachment after the comparison with its manifest.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Content {
    Intact(Vec<u8>),
    Damaged(String),
}

/// The directory is taken from the path, because a previewed or imported backup has another name.
pub(super) fn read_local(backup: &StoredBackup, file: &str, expected: &Attachment) -> Result<Content, CallError> {
    if let Err(reason) = check_size_limit(file, expected.size) {
        return Ok(Content::Damaged(reason));
    }

    let path = Path::new(&backup.path).with_file_name(file);
    let found = read_regular_file(&path, expected.size + 1).map_err(|error| unreadable(&path, error))?;
    Ok(compare_with_manifest(file, expected, found))
}

/// `name` is the directory of the copy in the bucket.
pub(super) async fn read_off_site(
    bucket: &ObjectBucket,
    name: &str,
    file: &str,
    expected: &Attachment,
) -> Result<Content, CallError> {
    if let Err(reason) = check_size_limit(file, expected.size) {
        return Ok(Content::Damaged(reason));
    }

    let found = Box::pin(bucket.read_attachment(name, file, expected.size)).await?;
    Ok(compare_with_manifest(file, expected, found))
}

/// A forged manifest must not exhaust the memory of this machine.
pub(super) fn check_size_limit(file: &str, size: u64) -> Result<(), String> {
    let limit = if file == DESCRIPTION_FILE { MAX_DESCRIPTION_SIZE } else { MAX_ENCRYPTED_FILES_SIZE };
    if size > limit {
        return Err(format!("{file} is larger than {}", format_bytes(limit)));
    }
    Ok(())
}

/// Reads at most `limit` bytes. `None`: the file does not exist, or is a link or a special file.
fn read_regular_file(path: &Path, limit: u64) -> io::Result<Option<Vec<u8>>> {
    let entry = Entry::at(path)?;
    match entry.stat() {
        Ok(found) if FileType::from_raw_mode(found.st_mode) == FileType::RegularFile => {}
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => return Ok(None),
    }

    // The file may have been replaced in the meantime.
    let file = entry.open(OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK)?;
    let mut content = Vec::new();
    file.take(limit).read_to_end(&mut content)?;
    Ok(Some(content))
}

fn compare_with_manifest(file: &str, expected: &Attachment, found: Option<Vec<u8>>) -> Content {
    let Some(content) = found else {
        return Content::Damaged(format!("{file} is missing"));
    };
    if content.len() as u64 != expected.size {
        return Content::Damaged(format!("the size of {file} does not match the manifest"));
    }
    if sha256_hex(&content) != expected.sha256 {
        return Content::Damaged(format!("the SHA-256 of {file} does not match the manifest"));
    }
    Content::Intact(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_recorded_bytes_are_intact() {
        let expected = Attachment { size: 2, sha256: sha256_hex(b"{}") };
        let compare = |found: Option<&str>| compare_with_manifest(DESCRIPTION_FILE, &expected, found.map(Vec::from));

        assert_eq!(compare(Some("{}")), Content::Intact(b"{}".to_vec()));
        for damaged in [None, Some("{"), Some("[]"), Some("{} ")] {
            assert!(matches!(compare(damaged), Content::Damaged(_)), "{damaged:?}");
        }
    }

    #[test]
    fn a_link_is_not_followed() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("file");
        let link = dir.path().join("link");
        write_private(&file, b"{}").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();

        assert_eq!(read_regular_file(&file, 3).unwrap(), Some(b"{}".to_vec()));
        assert_eq!(read_regular_file(&link, 3).unwrap(), None);
    }
}
