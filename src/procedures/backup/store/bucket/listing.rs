//! Lists the off-site copies of a cluster.

use std::collections::BTreeMap;

use futures_util::{StreamExt, TryStreamExt};
use jiff::Timestamp;
use object_store::{ObjectMeta, ObjectStore};

use super::ObjectBucket;
use super::owned::OwnedCopy;
use crate::base::id::RunId;
use crate::base::ownership::{Kind, MARKER_FILE};
use crate::etcd_files::off_site::sort_newest_first;
use crate::etcd_files::{BackupList, StoredBackup};
use crate::op::CallError;
use crate::procedures::backup::store::backup_list::{MANIFEST, is_name};
use crate::procedures::backup::store::{ARCHIVE, Pin, SNAPSHOT, pins};

/// The number of directories that are read in parallel.
const AT_ONCE: usize = 16;

/// The contents of the cluster's directory in a bucket.
#[derive(Default)]
pub(in crate::procedures::backup::store) struct Listing {
    pub(in crate::procedures::backup::store) backup_list: BackupList,
    /// The copies and unfinished uploads that etcdops owns, by name.
    pub(in crate::procedures::backup::store) owned: BTreeMap<String, OwnedCopy>,
    pub(in crate::procedures::backup::store) pins: Vec<Pin>,
}

impl Listing {
    /// The names of unfinished uploads that are old enough to be deleted.
    pub(in crate::procedures::backup::store) fn abandoned(&self, now: Timestamp) -> Vec<String> {
        self.owned.iter().filter(|(_, copy)| copy.is_abandoned(now)).map(|(name, _)| name.clone()).collect()
    }

    /// Reports whether the directory `name` has a manifest that etcdops did not write.
    pub(in crate::procedures::backup::store) fn is_foreign(&self, name: &str) -> bool {
        !self.owned.contains_key(name) && self.backup_list.broken.iter().any(|(broken, _)| broken == name)
    }
}

/// One directory below the cluster's directory.
struct Directory {
    name: String,
    /// `None` if it has no manifest, and an error if the manifest is invalid.
    copy: Option<Result<StoredBackup, String>>,
    owned: Option<OwnedCopy>,
}

impl ObjectBucket {
    /// Lists all copies, newest first. A copy whose file does not have the size in its manifest counts as damaged.
    pub(in crate::procedures::backup::store) async fn list(&self) -> Result<Listing, CallError> {
        let mut directories: BTreeMap<String, Vec<ObjectMeta>> = BTreeMap::new();
        let mut listing = Listing::default();
        let dir = self.path(&[])?;
        let mut objects = self.store.list(Some(&dir));
        while let Some(object) =
            objects.try_next().await.map_err(|error| self.failed("list the off-site copies", &error))?
        {
            let inner = object.location.as_ref().strip_prefix(&format!("{}/", self.dir));
            if let Some(run) = inner.and_then(|inner| inner.strip_prefix(pins::PREFIX)?.parse::<RunId>().ok()) {
                listing.pins.extend(self.read_pin(&run).await?);
            } else if let Some((name, file)) = inner.and_then(|inner| inner.split_once('/'))
                && is_name(name)
                && !file.contains('/')
            {
                directories.entry(name.to_owned()).or_default().push(object);
            }
        }

        let reads = directories.into_iter().map(|(name, objects)| self.read_directory(name, objects));
        let mut reads = futures_util::stream::iter(reads).buffer_unordered(AT_ONCE);
        while let Some(Directory { name, copy, owned }) = reads.try_next().await? {
            if let Some(owned) = owned {
                listing.owned.insert(name.clone(), owned);
            }
            match copy {
                Some(Ok(copy)) => listing.backup_list.backups.push(copy),
                Some(Err(reason)) => listing.backup_list.broken.push((name, reason)),
                None => {}
            }
        }

        sort_newest_first(&mut listing.backup_list.backups);
        listing.backup_list.broken.sort();
        Ok(listing)
    }

    async fn read_directory(&self, name: String, objects: Vec<ObjectMeta>) -> Result<Directory, CallError> {
        let size = |file: &str| {
            let found = objects.iter().find(|object| object.location.filename() == Some(file));
            found.map(|object| object.size)
        };

        // Older versions wrote no marker, but every copy has an encrypted file with one of these names.
        let is_own_file = |file: &str| {
            file == MARKER_FILE || [SNAPSHOT, ARCHIVE].iter().any(|own| file.starts_with(own) && file.contains(".age"))
        };
        let may_be_copy = objects.iter().filter_map(|object| object.location.filename()).any(is_own_file);
        let manifest = if size(MANIFEST).is_some() { self.read_small(&name, MANIFEST).await } else { Ok(None) };
        // The manifest of another program may be archived, or closed to these credentials.
        if let Err(error) = &manifest
            && !may_be_copy
        {
            return Ok(Directory { name, copy: Some(Err(error.message.clone())), owned: None });
        }

        let mut copy = None;
        let mut owned = None;
        if let Some(content) = manifest? {
            owned = OwnedCopy::claim(Kind::Backup, &content, &name, &objects);
            copy = Some(self.parse_manifest(&name, &content).map(|manifest| {
                let size = size(&manifest.file);
                self.kept(manifest, size)
            }));
        }

        if owned.is_none()
            && size(MARKER_FILE).is_some()
            && let Some(content) = self.read_small(&name, MARKER_FILE).await?
        {
            owned = OwnedCopy::claim(Kind::Upload, &content, &name, &objects);
        }
        Ok(Directory { name, copy, owned })
    }
}
