//! A cache of which runs belong to which cluster, so that a command on one cluster need not read the runs of the others.
//!
//! The lists are valid while they and the directory of the runs are as a stamp describes them. Adding or removing a
//! run through this module renews the stamp. After any other change, such as a run of an earlier release, the next reader
//! updates the lists.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, TryLockError};
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::time::Duration;

use super::index::FileStamp;
use super::store::{Store, StoreError};
use crate::base::id::RunId;
use crate::base::{directory, files, machine};
use crate::cluster::host::encode_cluster_name;

const DIRECTORY: &str = "index";
const STAMP: &str = "stamp";
const LIST_SUFFIX: &str = ".runs";
/// The list of the runs whose journal names no cluster. No cluster's list has this name.
const UNKNOWN: &str = "@unknown";
/// A process that has been suspended while it held the lock must not block the others.
const LOCK_TRIES: u32 = 400;
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// The runs in each list, by the name of the list.
pub(super) type Lists = BTreeMap<String, BTreeSet<RunId>>;

pub(super) fn name_list(cluster: &str) -> String {
    encode_cluster_name(cluster)
}

pub(super) struct ClusterLists<'a> {
    store: &'a Store,
    dir: PathBuf,
}

impl<'a> ClusterLists<'a> {
    pub(super) fn new(store: &'a Store) -> Self {
        Self { store, dir: store.dir().join(DIRECTORY) }
    }

    /// Where the summaries of the runs in a list are cached.
    pub(super) fn summaries_path(&self, list: &str) -> PathBuf {
        self.dir.join(format!("{list}.json"))
    }

    /// The runs of a cluster, and those whose cluster is unknown.
    pub(super) fn read(&self, cluster: &str) -> Result<BTreeSet<RunId>, StoreError> {
        let names = [name_list(cluster), UNKNOWN.to_owned()];
        let lock = self.lock();
        if self.is_current() {
            return Ok(names.iter().flat_map(|name| self.read_list(name)).collect());
        }

        let mut lists = self.update(lock.as_ref())?;
        Ok(names.iter().filter_map(|name| lists.remove(name)).flatten().collect())
    }

    pub(super) fn read_all(&self) -> Result<Lists, StoreError> {
        self.update(self.lock().as_ref())
    }

    /// Calls `create`, which makes the directory of the run.
    pub(super) fn add<E>(&self, cluster: &str, run: &RunId, create: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        if self.store.run_dir(run).exists() {
            return create();
        }
        self.change(cluster, |runs| {
            runs.insert(run.clone());
            create()
        })
    }

    /// Calls `delete` for each run, and returns for how many it succeeded.
    pub(super) fn remove(&self, cluster: &str, runs: &[RunId], delete: impl Fn(&RunId) -> bool) -> usize {
        self.change(cluster, |listed| {
            let mut deleted = 0;
            for run in runs.iter().filter(|run| delete(run)) {
                listed.remove(run);
                deleted += 1;
            }
            deleted
        })
    }

    /// `edit` changes the directory of the runs, and the cluster's list to match.
    fn change<T>(&self, cluster: &str, edit: impl FnOnce(&mut BTreeSet<RunId>) -> T) -> T {
        let name = name_list(cluster);
        let lock = self.lock();
        let was_current = lock.is_some() && self.is_current();

        let mut runs = self.read_list(&name);
        let result = edit(&mut runs);

        if was_current && self.write_list(&name, &runs) {
            self.write_stamp(&self.describe_directory());
        }
        result
    }

    /// Compares the lists with the directory of the runs. Without the lock, or on a full disk, the result is not saved.
    fn update(&self, lock: Option<&File>) -> Result<Lists, StoreError> {
        let stamp = self.describe_directory();
        let saved: Lists = self.list_names().iter().map(|name| (name.clone(), self.read_list(name))).collect();

        let mut unlisted: BTreeSet<RunId> = self.store.list_ids()?.into_iter().collect();
        let mut lists = saved.clone();
        for (name, runs) in &mut lists {
            runs.retain(|run| name != UNKNOWN && unlisted.remove(run));
        }
        for run in unlisted {
            let name = self.read_cluster(&run).map_or_else(|| UNKNOWN.to_owned(), |cluster| name_list(&cluster));
            lists.entry(name).or_default().insert(run);
        }

        let mut changed = lists.iter().filter(|(name, runs)| saved.get(*name) != Some(runs));
        if lock.is_some() && changed.all(|(name, runs)| self.write_list(name, runs)) {
            self.write_stamp(&stamp);
        }
        Ok(lists)
    }

    fn read_cluster(&self, run: &RunId) -> Option<String> {
        let mut first = String::new();
        BufReader::new(File::open(self.store.journal_path(run)).ok()?).read_line(&mut first).ok()?;
        super::journal::read_cluster_name(&first)
    }

    /// Returns `None` if the lock is not available. It does not create the directory of the runs.
    fn lock(&self) -> Option<File> {
        if !self.store.dir().is_dir() {
            return None;
        }
        files::create_private_dir(&self.dir).ok()?;
        let lock = File::open(&self.dir).ok()?;

        for _ in 0..LOCK_TRIES {
            match lock.try_lock() {
                Ok(()) => return Some(lock),
                Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_RETRY_INTERVAL),
                Err(TryLockError::Error(_)) => break,
            }
        }
        None
    }

    fn is_current(&self) -> bool {
        let present = self.describe_directory() + &self.describe_lists();
        std::fs::read_to_string(self.dir.join(STAMP)).is_ok_and(|stamp| stamp == present)
    }

    /// The lists are not synced to disk, so they are checked again after a boot.
    fn describe_directory(&self) -> String {
        format!("{} {:?}\n", machine::boot_id(), FileStamp::read(self.store.dir()))
    }

    fn describe_lists(&self) -> String {
        let describe = |name: &String| format!("{name} {:?}\n", FileStamp::read(&self.list_path(name)));
        self.list_names().iter().map(describe).collect()
    }

    fn list_names(&self) -> BTreeSet<String> {
        let files = directory::list_names(&self.dir);
        files.iter().filter_map(|file| file.strip_suffix(LIST_SUFFIX)).map(str::to_owned).collect()
    }

    fn write_stamp(&self, directory: &str) {
        let stamp = format!("{directory}{}", self.describe_lists());
        // If this fails, only the next reader is slower.
        let _ignored = files::write_cache(&self.dir.join(STAMP), stamp.as_bytes());
    }

    fn list_path(&self, name: &str) -> PathBuf {
        self.dir.join(format!("{name}{LIST_SUFFIX}"))
    }

    fn read_list(&self, name: &str) -> BTreeSet<RunId> {
        let text = std::fs::read_to_string(self.list_path(name)).unwrap_or_default();
        text.lines().filter_map(|line| line.parse().ok()).collect()
    }

    fn write_list(&self, name: &str, runs: &BTreeSet<RunId>) -> bool {
        let text: String = runs.iter().flat_map(|run| [run.as_str(), "\n"]).collect();
        files::write_cache(&self.list_path(name), text.as_bytes()).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(suffix: &str) -> RunId {
        format!("2026-11-20-1304-{suffix}").parse().unwrap()
    }

    fn first_record(cluster: &str) -> String {
        format!("{}\n", serde_json::json!({"kind": {"created": {"plan": {"cluster": {"name": cluster}}}}}))
    }

    /// Adds a run as an earlier release does.
    fn copy_in(store: &Store, run: &RunId, text: &str) {
        files::create_private_dir(&store.run_dir(run)).unwrap();
        files::write_private(&store.journal_path(run), text.as_bytes()).unwrap();
        // The clock of a file system may not have advanced since the last change.
        File::open(store.dir())
            .unwrap()
            .set_modified(std::time::UNIX_EPOCH + Duration::from_secs(text.len() as u64))
            .unwrap();
    }

    #[test]
    fn own_changes_keep_the_lists_current() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::new(dir.path().to_owned());
        let lists = ClusterLists::new(&store);
        assert_eq!(lists.read("a").unwrap(), BTreeSet::new());

        std::thread::scope(|scope| {
            for (cluster, suffix) in [("a", "aaaa"), ("a", "bbbb"), ("b/c", "cccc"), ("b/c", "dddd")] {
                let store = &store;
                scope.spawn(move || store.open(&id(suffix), cluster, 0, None).unwrap());
            }
        });
        assert!(lists.is_current());
        assert_eq!(lists.read("a").unwrap(), [id("aaaa"), id("bbbb")].into());

        let delete =
            |run: &RunId| *run == id("cccc") && std::fs::rename(store.run_dir(run), dir.path().join("x")).is_ok();
        assert_eq!(lists.remove("b/c", &[id("cccc"), id("dddd")], delete), 1);
        assert!(lists.is_current());
        assert_eq!(lists.read("b/c").unwrap(), [id("dddd")].into());
    }

    #[test]
    fn runs_that_others_have_added_are_found() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::new(dir.path().to_owned());
        let lists = ClusterLists::new(&store);
        lists.read("a").unwrap();

        copy_in(&store, &id("aaaa"), &first_record("a"));
        // A run of this release in between must not hide it.
        store.open(&id("bbbb"), "a", 0, Some(&first_record("a"))).unwrap();
        assert_eq!(lists.read("a").unwrap(), [id("aaaa"), id("bbbb")].into());

        copy_in(&store, &id("cccc"), "corrupt\n");
        assert_eq!(lists.read("b").unwrap(), [id("cccc")].into(), "it may belong to any cluster");
        assert!(lists.is_current());
    }

    #[test]
    fn a_deleted_or_overwritten_list_is_rebuilt() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::new(dir.path().to_owned());
        let lists = ClusterLists::new(&store);
        copy_in(&store, &id("aaaa"), &first_record("a"));
        lists.read("a").unwrap();

        std::fs::remove_file(lists.list_path("a")).unwrap();
        assert_eq!(lists.read("a").unwrap(), [id("aaaa")].into());
        files::write_cache(&lists.list_path("a"), b"garbage").unwrap();
        assert_eq!(lists.read("a").unwrap(), [id("aaaa")].into());
        assert!(lists.is_current());
    }

    #[test]
    fn runs_are_found_if_the_lists_cannot_be_saved() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::new(dir.path().to_owned());
        files::write_private(&dir.path().join(DIRECTORY), b"not a directory").unwrap();

        store.open(&id("aaaa"), "a", 0, Some(&first_record("a"))).unwrap();
        store.open(&id("bbbb"), "b", 0, Some(&first_record("b"))).unwrap();
        assert_eq!(ClusterLists::new(&store).read("a").unwrap(), [id("aaaa")].into());
    }
}
