//! Lists the off-site copies of a cluster.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use jiff::Timestamp;
use object_store::ObjectStore;

use super::ObjectBucket;
use super::cache::Contents;
use super::directory::{Directory, Entry, round_up_modification_time};
use super::errors::is_outage;
use super::owned::OwnedCopy;
use crate::backup_list::BackupList;
use crate::backup_list::off_site::{UnusableCopy, sort_newest_first};
use crate::base::id::RunId;
use crate::base::sort::StableSort;
use crate::op::CallError;
use crate::procedures::backup::store::backup_list::is_name;
use crate::procedures::backup::store::{Pin, pins};

const LIST: &str = "list the off-site copies";
/// The number of directories that are read in parallel.
const AT_ONCE: usize = 64;
/// Every listing checks that this many of the newest copies can be read, because a restore is likely to need them.
const RECENT: usize = 16;
/// If this many copies in a row get no response, the fault is the server's and not theirs.
const OUTAGE_THRESHOLD: usize = 16;

/// The contents of the cluster's directory in a bucket.
#[derive(Default)]
pub(in crate::procedures::backup::store) struct Listing {
    pub(in crate::procedures::backup::store) backup_list: BackupList,
    /// The newest first.
    pub(in crate::procedures::backup::store) unusable: Vec<UnusableCopy>,
    /// The copies and unfinished uploads that etcdops may delete or replace, by name.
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
        self.backup_list.broken.iter().any(|(broken, _)| broken == name)
    }

    fn add(&mut self, name: &str, entry: Entry) {
        let owned = match entry {
            Entry::Incomplete(owned) => owned,
            Entry::Copy(copy, owned) => {
                self.backup_list.backups.push(*copy);
                owned
            }
            Entry::Unusable(copy, owned) => {
                self.unusable.push(copy);
                owned
            }
            Entry::Foreign(reason) => {
                self.backup_list.broken.push((name.to_owned(), reason));
                None
            }
        };
        if let Some(owned) = owned {
            self.owned.insert(name.to_owned(), owned);
        }
    }
}

/// The objects of a listing, before any of them is read.
#[derive(Default)]
struct Objects {
    directories: BTreeMap<String, Directory>,
    /// The time at which each pin was written.
    pins: BTreeMap<RunId, Timestamp>,
}

impl ObjectBucket {
    /// Lists all copies, newest first. A copy whose file does not have the size in its manifest counts as damaged.
    ///
    /// `timeout` applies to each page and each copy, so the size of the bucket does not matter.
    pub(in crate::procedures::backup::store) async fn list(&self, timeout: Duration) -> Result<Listing, CallError> {
        let objects = Box::pin(self.list_objects(timeout)).await?;

        // The cache also keeps the progress of a listing that fails.
        let cached = self.cache.load();
        let mut current = cached.clone();
        current.retain(|name, _| objects.directories.contains_key(name));
        let listing = Box::pin(self.read_directories(&objects.directories, &cached, &mut current, timeout)).await;
        if current != cached {
            self.cache.save(&current);
        }
        let mut listing = listing?;

        for (run, written) in objects.pins {
            match self.limit_time("read a pin", timeout, Box::pin(self.read_pin(&run))).await {
                Ok(pin) => listing.pins.extend(pin),
                Err(error) if is_outage(&error) => return Err(error),
                Err(_) => listing.pins.push(Pin::covering_all_before(run, written, &listing.backup_list)),
            }
        }

        sort_newest_first(&mut listing.backup_list.backups);
        listing.backup_list.broken.sort();
        listing.unusable.stable_sort_by_key(|copy| Reverse((copy.taken, copy.name.clone())));
        Ok(listing)
    }

    /// Checks that the bucket can be listed, with one request.
    pub(in crate::procedures::backup::store) async fn try_listing(&self, timeout: Duration) -> Result<(), CallError> {
        let mut objects = self.store.list(Some(&self.path(&[])?));
        let first = async { objects.try_next().await.map_err(|error| self.failed(LIST, &error)) };
        self.limit_time(LIST, timeout, first).await.map(drop)
    }

    /// Makes later listings check these copies again. Each name has the reason why its copy could not be read.
    pub(in crate::procedures::backup::store) fn remember_unreadable(&self, copies: &BTreeMap<String, String>) {
        if copies.is_empty() {
            return;
        }

        let mut cached = self.cache.load();
        for (name, reason) in copies {
            if let Some(contents) = cached.get_mut(name) {
                contents.error = Some(reason.clone());
            }
        }
        self.cache.save(&cached);
    }

    async fn list_objects(&self, timeout: Duration) -> Result<Objects, CallError> {
        let prefix = format!("{}/", self.dir);
        let mut found = Objects::default();

        let mut objects = self.store.list(Some(&self.path(&[])?));
        loop {
            let next = async { objects.try_next().await.map_err(|error| self.failed(LIST, &error)) };
            let Some(object) = self.limit_time(LIST, timeout, next).await? else { break };
            let Some(key) = object.location.as_ref().strip_prefix(&prefix) else { continue };

            if let Some(run) = key.strip_prefix(pins::PREFIX).and_then(|run| run.parse().ok()) {
                found.pins.insert(run, round_up_modification_time(&object));
            } else if let Some((name, file)) = key.split_once('/')
                && is_name(name)
                && !file.contains('/')
            {
                let new = || Directory { name: name.to_owned(), ..Directory::default() };
                found.directories.entry(name.to_owned()).or_insert_with(new).objects.push(object);
            }
        }

        for (key, class) in self.archived.take() {
            if let Some((name, file)) = key.split_once('/')
                && let Some(directory) = found.directories.get_mut(name)
            {
                directory.archived.insert(file.to_owned(), class);
            }
        }
        Ok(found)
    }

    /// Stores what it reads in `current`.
    async fn read_directories(
        &self,
        directories: &BTreeMap<String, Directory>,
        cached: &BTreeMap<String, Contents>,
        current: &mut BTreeMap<String, Contents>,
        timeout: Duration,
    ) -> Result<Listing, CallError> {
        let mut copies_newest_first: Vec<_> = directories
            .values()
            .map(|directory| (directory.may_be_copy().then(|| directory.estimate_date()), directory))
            .collect();
        copies_newest_first.stable_sort_by_key(|(date, directory)| Reverse((*date, directory.name.clone())));

        let mut reads = Vec::new();
        for (position, (date, directory)) in copies_newest_first.into_iter().enumerate() {
            let is_recent = date.is_some() && position < RECENT;
            let cached = cached.get(&directory.name);
            reads.push(async move { (directory, self.read_directory(directory, cached, is_recent, timeout).await) });
        }
        let mut reads = futures_util::stream::iter(reads).buffer_unordered(AT_ONCE);

        let mut listing = Listing::default();
        let mut unanswered = 0;
        while let Some((directory, reading)) = reads.next().await {
            listing.add(&directory.name, self.classify_directory(directory, &reading));
            current.insert(directory.name.clone(), reading.contents);

            match reading.failure.filter(is_outage) {
                Some(error) if unanswered + 1 == OUTAGE_THRESHOLD => return Err(error),
                Some(_) => unanswered += 1,
                None => unanswered = 0,
            }
        }
        Ok(listing)
    }
}
