//! Reads the directory of one off-site copy, and decides whether the copy can be used.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use object_store::ObjectMeta;

use super::ObjectBucket;
use super::cache::Contents;
use super::changes::list_file_names;
use super::errors::HOW_TO_UNARCHIVE;
use super::owned::OwnedCopy;
use crate::backup_list::StoredBackup;
use crate::backup_list::chain::ChangeFiles;
use crate::backup_list::off_site::UnusableCopy;
use crate::base::id::RunId;
use crate::base::ownership::{Kind, MARKER_FILE};
use crate::op::CallError;
use crate::procedures::backup::store::backup_list::MANIFEST;
use crate::procedures::backup::store::{ARCHIVE, SNAPSHOT};

/// The length of the run ID with which the name of a backup begins.
const RUN_ID_LENGTH: usize = "2026-11-20-1304-k3f9".len();
/// The time after the start of a run within which it is assumed to take its backup.
const LONGEST_RUN: SignedDuration = SignedDuration::from_hours(1);

/// One directory below the cluster's directory, as a listing shows it.
#[derive(Default)]
pub(super) struct Directory {
    pub(super) name: String,
    pub(super) objects: Vec<ObjectMeta>,
    /// The storage classes of the archived objects, by file name.
    pub(super) archived: BTreeMap<String, &'static str>,
}

/// The result of reading a directory.
pub(super) struct Reading {
    pub(super) contents: Contents,
    /// The backup's file was read just now, so its storage class is no obstacle.
    is_readable: bool,
    /// The request that failed just now.
    pub(super) failure: Option<CallError>,
}

/// What a directory turns out to be.
pub(super) enum Entry {
    /// It has no manifest. It may be an unfinished upload.
    Incomplete(Option<OwnedCopy>),
    Copy(Box<StoredBackup>, Option<OwnedCopy>),
    /// A copy is owned only if it may be replaced.
    Unusable(UnusableCopy, Option<OwnedCopy>),
    /// It has the manifest of another program, which cannot be used for this reason.
    Foreign(String),
}

impl Directory {
    fn size_of(&self, file: &str) -> Option<u64> {
        self.objects.iter().find(|object| object.location.filename() == Some(file)).map(|object| object.size)
    }

    /// Older versions wrote no marker, but every copy has an encrypted file.
    pub(super) fn may_be_copy(&self) -> bool {
        let mut files = self.objects.iter().filter_map(|object| object.location.filename());
        self.size_of(MANIFEST).is_some() && files.any(|file| file == MARKER_FILE || is_backup_file(file))
    }

    fn find_archive_class(&self) -> Option<&'static str> {
        let found = self.archived.iter().find(|(file, _)| *file == MANIFEST || is_backup_file(file));
        found.map(|(_, class)| *class)
    }

    pub(super) fn compute_fingerprint(&self) -> String {
        let mut hasher = blake3::Hasher::new();
        for ObjectMeta { location, e_tag, size, last_modified, .. } in &self.objects {
            hasher.update(format!("{location} {e_tag:?} {size} {}\n", last_modified.timestamp_millis()).as_bytes());
        }
        hasher.finalize().to_hex()[..32].to_owned()
    }

    /// The latest time at which the backup can have been taken, without reading its manifest.
    pub(super) fn estimate_date(&self) -> Timestamp {
        let uploaded = self.objects.iter().map(round_up_modification_time).max().unwrap_or(Timestamp::MAX);

        // The first sync uploads old backups too.
        let run = self.name.get(..RUN_ID_LENGTH).and_then(|id| id.parse::<RunId>().ok());
        let end_of_run = run.and_then(|run| run.latest_start_time()?.checked_add(LONGEST_RUN).ok());
        end_of_run.map_or(uploaded, |end_of_run| end_of_run.min(uploaded))
    }
}

/// S3 reports whole seconds.
pub(super) fn round_up_modification_time(object: &ObjectMeta) -> Timestamp {
    Timestamp::from_second(object.last_modified.timestamp() + 1).unwrap_or(Timestamp::MAX)
}

fn is_backup_file(file: &str) -> bool {
    [SNAPSHOT, ARCHIVE].iter().any(|own| file.starts_with(own) && file.contains(".age"))
}

impl ObjectBucket {
    /// Sends requests only if the directory is new, has changed or has failed before, or if its copy is recent.
    pub(super) async fn read_directory(
        &self,
        directory: &Directory,
        cached: Option<&Contents>,
        is_recent: bool,
        timeout: Duration,
    ) -> Reading {
        let fingerprint = directory.compute_fingerprint();
        let cached = cached.filter(|cached| cached.fingerprint == fingerprint);
        let contents = cached.cloned().unwrap_or_else(|| Contents { fingerprint, ..Contents::default() });
        let mut reading = Reading { contents, is_readable: false, failure: None };

        // A bucket may have thousands of archived copies, and the listing has already shown that they are unreadable.
        let may_have_recovered = reading.contents.error.is_some() && directory.find_archive_class().is_none();
        let checks_file = is_recent || may_have_recovered;
        if !checks_file && (cached.is_some() || directory.archived.contains_key(MANIFEST)) {
            return reading;
        }

        let requests = Box::pin(self.read_contents(directory, &mut reading.contents, checks_file));
        reading.failure = self.limit_time(&format!("read copy {}", directory.name), timeout, requests).await.err();
        reading.contents.error = reading.failure.as_ref().map(|error| error.message.clone());
        reading.is_readable = checks_file && reading.failure.is_none();
        reading
    }

    /// After an error, `contents` has what was read until then.
    async fn read_contents(
        &self,
        directory: &Directory,
        contents: &mut Contents,
        checks_file: bool,
    ) -> Result<(), CallError> {
        let Directory { name, objects, .. } = directory;
        contents.manifest = self.read_text(directory, MANIFEST).await?;
        let text = contents.manifest.as_deref().unwrap_or_default().as_bytes();
        if OwnedCopy::claim(Kind::Backup, text, name, objects).is_none() {
            contents.marker = self.read_text(directory, MARKER_FILE).await?;
        }

        // A missing or truncated file is reported as damage.
        if checks_file
            && let Ok(manifest) = self.parse_manifest(name, text)
            && directory.size_of(&manifest.file) == Some(manifest.stored_size())
        {
            self.probe_file(&manifest).await?;
        }
        Ok(())
    }

    async fn read_text(&self, directory: &Directory, file: &str) -> Result<Option<String>, CallError> {
        if directory.size_of(file).is_none() {
            return Ok(None);
        }
        let content = self.read_small(&directory.name, file).await?;
        Ok(content.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    pub(super) fn classify_directory(&self, directory: &Directory, reading: &Reading) -> Entry {
        let Directory { name, objects, .. } = directory;
        let Contents { manifest, marker, error, .. } = &reading.contents;
        let claim = |kind, text: &Option<String>| OwnedCopy::claim(kind, text.as_ref()?.as_bytes(), name, objects);
        let owned = claim(Kind::Backup, manifest).or_else(|| claim(Kind::Upload, marker));
        if directory.size_of(MANIFEST).is_none() {
            return Entry::Incomplete(owned);
        }

        let parsed = manifest.as_ref().map(|text| self.parse_manifest(name, text.as_bytes()));
        let known_date = parsed.as_ref().and_then(|parsed| Some(parsed.as_ref().ok()?.taken));
        let unusable = |why, is_replaceable| UnusableCopy {
            name: name.clone(),
            why,
            taken: known_date.unwrap_or_else(|| directory.estimate_date()),
            is_replaceable,
        };

        let archive_class = directory.find_archive_class().filter(|_| !reading.is_readable);
        let archived =
            archive_class.map(|class| format!("it is archived in storage class {class}; {HOW_TO_UNARCHIVE}"));
        match (archived.or_else(|| error.clone()), parsed) {
            (Some(why), _) if directory.may_be_copy() => Entry::Unusable(unusable(why, false), None),
            (None, Some(Err(why))) if owned.is_some() => Entry::Unusable(unusable(why, true), owned),
            (Some(why), _) | (None, Some(Err(why))) => Entry::Foreign(why),
            (None, Some(Ok(manifest))) => {
                let size = directory.size_of(&manifest.file);
                let changes = ChangeFiles::from_names(list_file_names(objects));
                Entry::Copy(Box::new(self.kept(manifest, size).with_chain(&changes, 0)), owned)
            }
            // The manifest was deleted after the listing.
            (None, None) => Entry::Incomplete(owned),
        }
    }
}
