//! The chain of a backup: the change files in its directory, which continue it revision by revision.
//!
//! The names of the files tell everything but their content. A chain is therefore known without a private key, and from
//! the listing of a bucket. Files may overlap, because a merged file is written before its parts are deleted.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::ops::RangeInclusive;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::off_site::sort_newest_first;
use super::{BackupList, StoredBackup};
use crate::base::files::sanitize_file_name;
use crate::base::sort::StableSort;
use crate::etcd_files::{Extracted, Replayed};

const PREFIX: &str = "changes-";
/// Added to the name of a file that does not have the digest in its name.
pub const DAMAGED_ENDING: &str = ".damaged";
/// The hex digits of the BLAKE3 digest in a name.
const DIGEST_LENGTH: usize = 16;
/// Separates the name of a backup from a revision, in the name of its copy as of that revision.
const REVISION_INFIX: &str = "-rev-";

/// `changes-FIRST-LAST-MILLISECONDS-DIGEST.zst`, with `.age` if it is encrypted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeFile {
    pub first: u64,
    pub last: u64,
    /// When revision `last` arrived.
    pub last_write: Timestamp,
    digest: String,
    pub is_encrypted: bool,
    pub is_damaged: bool,
}

impl ChangeFile {
    /// The file with these stored bytes.
    pub fn new(revisions: RangeInclusive<u64>, last_write: Timestamp, stored: &[u8], is_encrypted: bool) -> Self {
        let (first, last) = revisions.into_inner();
        Self { first, last, last_write, digest: compute_digest(stored), is_encrypted, is_damaged: false }
    }

    /// Accepts only the spelling of [`Self::name`].
    pub fn parse(name: &str) -> Option<Self> {
        let (stem, endings) = name.strip_prefix(PREFIX)?.split_once('.')?;
        let [first, last, milliseconds, digest] = stem.split('-').collect::<Vec<_>>().try_into().ok()?;
        let file = Self {
            first: first.parse().ok()?,
            last: last.parse().ok()?,
            last_write: Timestamp::from_millisecond(milliseconds.parse().ok()?).ok()?,
            digest: digest.to_owned(),
            is_encrypted: endings.contains(".age"),
            is_damaged: endings.ends_with(DAMAGED_ENDING),
        };

        let is_valid = file.first <= file.last && i64::try_from(file.last).is_ok();
        let has_digest = digest.len() == DIGEST_LENGTH && digest.chars().all(|digit| digit.is_ascii_hexdigit());
        (is_valid && has_digest && file.name() == name).then_some(file)
    }

    pub fn name(&self) -> String {
        let Self { first, last, digest, .. } = self;
        let encrypted = if self.is_encrypted { ".age" } else { "" };
        let damaged = if self.is_damaged { DAMAGED_ENDING } else { "" };
        format!("{PREFIX}{first}-{last}-{}-{digest}.zst{encrypted}{damaged}", self.last_write.as_millisecond())
    }

    pub fn matches(&self, stored: &[u8]) -> bool {
        compute_digest(stored) == self.digest
    }
}

fn compute_digest(stored: &[u8]) -> String {
    blake3::hash(stored).to_hex()[..DIGEST_LENGTH].to_owned()
}

/// The change files of one directory.
#[derive(Clone, Debug, Default)]
pub struct ChangeFiles {
    /// In the order of their revisions. None is part of another.
    pub needed: Vec<ChangeFile>,
    /// Another file has all their revisions.
    pub merged: Vec<ChangeFile>,
    pub damaged: Vec<ChangeFile>,
}

impl ChangeFiles {
    /// Ignores the names of other files.
    pub fn from_names(names: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut all: Vec<ChangeFile> = names.into_iter().filter_map(|name| ChangeFile::parse(name.as_ref())).collect();
        all.stable_sort_by_key(|file| (file.first, Reverse(file.last), file.digest.clone()));

        let mut files = Self::default();
        for file in all {
            if file.is_damaged {
                files.damaged.push(file);
            } else if files.needed.last().is_some_and(|earlier| earlier.last >= file.last) {
                files.merged.push(file);
            } else {
                files.needed.push(file);
            }
        }
        files
    }

    /// Whether one of these files has all revisions of `other`.
    pub fn covers(&self, other: &ChangeFile) -> bool {
        let earlier = &self.needed[..self.needed.partition_point(|file| file.first <= other.first)];
        earlier.last().is_some_and(|file| file.last >= other.last)
    }

    /// The files that continue `revision` without a gap.
    pub fn after(&self, revision: u64) -> &[ChangeFile] {
        let later = &self.needed[self.needed.partition_point(|file| file.last <= revision)..];
        let mut end = revision;
        let connected = later.iter().take_while(|file| file.first <= std::mem::replace(&mut end, file.last) + 1);
        &later[..connected.count()]
    }
}

/// How far the change files of a backup go.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chain {
    /// The revision of the backup's own file.
    pub base_revision: u64,
    /// The last revision that can be restored.
    pub revision: u64,
    /// When that revision was stored, or else when the backup was taken.
    pub last_write: Timestamp,
    /// Why the later changes that were stored cannot be used.
    pub ends_early: Option<String>,
}

impl StoredBackup {
    /// Adds the chain that these files form. `known_end`: a revision that was stored in it, or 0.
    #[must_use]
    pub fn with_chain(mut self, files: &ChangeFiles, known_end: u64) -> Self {
        let base_revision = self.manifest.content.store_revision();
        let last = files.after(base_revision).last();
        let revision = last.map_or(base_revision, |file| file.last);

        let next = revision + 1;
        let stored_end = files.needed.iter().chain(&files.damaged).map(|file| file.last).fold(known_end, u64::max);
        let is_damaged = files.damaged.iter().any(|file| (file.first..=file.last).contains(&next));
        let ends_early = (stored_end > revision).then(|| {
            format!("the change file with revision {next} is {}", if is_damaged { "corrupt" } else { "missing" })
        });

        let last_write = last.map_or(self.manifest.taken, |file| file.last_write);
        let has_chain = last.is_some() || ends_early.is_some();
        self.chain = has_chain.then_some(Chain { base_revision, revision, last_write, ends_early });
        self
    }

    /// The revisions that can be read from the backup and its chain.
    pub fn revisions(&self) -> RangeInclusive<u64> {
        *self.manifest.revisions().start()..=self.last_revision()
    }

    pub fn last_revision(&self) -> u64 {
        self.chain.as_ref().map_or(self.manifest.content.store_revision(), |chain| chain.revision)
    }

    /// Whether a revision is read from the chain, and not from the backup's own file.
    pub fn needs_chain_for(&self, revision: u64) -> bool {
        self.chain.as_ref().is_some_and(|chain| revision > chain.base_revision)
    }

    /// The backup that its chain gives at this revision, as far as that is known without reading it. It keeps its path,
    /// and can be read like a stored backup.
    #[must_use]
    pub fn replayed_to(&self, revision: u64) -> Self {
        let mut replayed = self.clone();
        let Some(chain) = &self.chain else { return replayed };

        let is_end = revision == chain.revision;
        let origin = Replayed {
            last_write: is_end.then_some(chain.last_write),
            ends_early: chain.ends_early.clone().filter(|_| is_end),
        };

        let manifest = &mut replayed.manifest;
        manifest.name = name_copy_at_revision(&self.manifest.name, revision);
        manifest.taken = manifest.taken.max(origin.last_write.unwrap_or_default());
        manifest.content.revision = revision;
        manifest.content.applied_index = 0;
        manifest.restored_as.clear();
        manifest.extracted =
            Some(Extracted { from: self.manifest.name.clone(), replayed: Some(origin), ..Extracted::default() });
        replayed
    }

    /// The backup at the end of its chain. `None`: it has no changes that a restore may use by default.
    pub fn at_chain_end(&self) -> Option<Self> {
        let chain = self.chain.as_ref().filter(|chain| chain.revision > chain.base_revision)?;
        let is_trusted = self.manifest.is_good() && self.manifest.chain_mismatch.is_none();
        is_trusted.then(|| self.replayed_to(chain.revision))
    }

    /// If this is a result of [`Self::replayed_to`], the name of the backup that has the chain.
    pub fn chain_base(&self) -> Option<&str> {
        let name = split_revision(&self.manifest.name).map(|(base, _)| base);
        name.filter(|_| self.needs_chain_for(self.manifest.content.revision))
    }

    /// The end of the stored changes, for the loss of a restore. That may be the backup itself, if its chain is unusable.
    pub fn last_stored_write(&self) -> Option<Replayed> {
        if let Some(replayed) = self.manifest.replayed() {
            return Some(replayed.clone());
        }
        let unusable = self.chain.as_ref().filter(|chain| chain.revision == chain.base_revision)?;
        Some(Replayed { last_write: Some(unusable.last_write), ends_early: unusable.ends_early.clone() })
    }
}

pub fn name_copy_at_revision(backup: &str, revision: u64) -> String {
    sanitize_file_name(&format!("{backup}{REVISION_INFIX}{revision}"))
}

/// Reverses [`name_copy_at_revision`].
pub fn split_revision(name: &str) -> Option<(&str, u64)> {
    let (backup, revision) = name.rsplit_once(REVISION_INFIX)?;
    Some((backup, revision.parse().ok()?))
}

impl BackupList {
    /// Adds the end of each chain as a backup of its own, so that a recovery ranks it like any other.
    ///
    /// A chain that has grown since `observed`, when the members were read, is left out. Its cluster is alive, and would
    /// seem to have lost the latest writes.
    #[must_use]
    pub fn with_chain_ends(mut self, observed: Timestamp) -> Self {
        let names = self.collect_names();
        let mut ends: Vec<StoredBackup> = self.backups.iter().filter_map(StoredBackup::at_chain_end).collect();
        ends.retain(|end| end.manifest.taken <= observed && !names.contains(end.manifest.name.as_str()));

        if !ends.is_empty() {
            self.backups.append(&mut ends);
            sort_newest_first(&mut self.backups);
        }
        self
    }

    /// For a caller that does not know when the members were read. The chain of a serving cluster may have grown since.
    pub fn with_chain_ends_unless(&self, is_serving: bool) -> Cow<'_, Self> {
        if !is_serving && self.with_latest_chain().is_some() {
            Cow::Owned(self.clone().with_chain_ends(Timestamp::MAX))
        } else {
            Cow::Borrowed(self)
        }
    }

    /// The backup whose chain has the latest write.
    pub fn with_latest_chain(&self) -> Option<&StoredBackup> {
        let chained = self.backups.iter().filter_map(|backup| Some((backup, backup.chain.as_ref()?.last_write)));
        // Of two bases with the same last write, the first is the newer.
        chained.min_by_key(|(_, last_write)| Reverse(*last_write)).map(|(backup, _)| backup)
    }
}

#[cfg(test)]
pub(crate) mod tests;
