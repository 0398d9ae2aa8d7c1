//! Stores runs on this machine. Each run has its own directory, so that a corrupt run does not affect the others.

use std::collections::BTreeSet;
use std::fs::TryLockError;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use crate::base::files::{self, FileError};
use crate::base::id::{self, RunId, RunIdError};
use crate::base::ownership::{self, Kind};
use crate::base::sort::StableSort;
use crate::cluster::runs::summary::RunSummary;
use crate::engine::event::{Event, EventKind};
use crate::engine::plan::types::Plan;

use super::cluster_lists::{self, ClusterLists};
use super::index::{FileStamp, FinishedRun, Index};
use super::journal::{self, FileJournal, JournalError, WriteFault};
use super::state::State;

const JOURNAL: &str = "journal.jsonl";
/// The time of the first record is within this many bytes.
const TIMESTAMP_PREFIX_BYTES: usize = 100;
/// Locking is retried, because a process that has just recorded the end of its run may not have exited yet.
const LOCK_TRIES: u32 = 40;
const LOCK_RETRY_INTERVAL: std::time::Duration = std::time::Duration::from_millis(50);

#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Journal(#[from] JournalError),
    #[error(transparent)]
    Id(#[from] RunIdError),
    #[error("failed to list the runs in {path}: {source}")]
    List { path: PathBuf, source: std::io::Error },
    #[error(
        "run {0} is in use by another process on this machine. Wait for it, or interrupt it with Ctrl-C in its terminal."
    )]
    Busy(RunId),
    #[error("another process has continued run {0} in the meantime. Check its state with `etcdops runs show {0}`")]
    JournalChanged(RunId),
}

impl StoreError {
    /// For an error of [`Store::open`].
    pub fn write_fault(&self) -> Option<WriteFault> {
        match self {
            Self::File(error) => Some(error.into()),
            Self::Journal(error) => error.write_fault(),
            _ => None,
        }
    }
}

/// `$XDG_STATE_HOME/etcdops/runs`.
#[derive(Clone, Debug)]
pub struct Store {
    dir: PathBuf,
}

/// A run that was loaded from its journal.
#[derive(Clone, Debug)]
pub struct StoredRun {
    pub id: RunId,
    pub plan: Plan,
    pub events: Vec<Event>,
    pub state: State,
    /// The length of the journal when it was read.
    pub bytes: u64,
}

impl StoredRun {
    pub fn summary(&self) -> RunSummary {
        super::summary::summarize_run(&self.plan, &self.state)
    }
}

/// A run with its summary, or with the reason why its journal cannot be read.
pub type RunListing = (RunId, Result<RunSummary, StoreError>);

impl Store {
    pub fn new(dir: PathBuf) -> Self {
        Self { dir }
    }

    pub fn run_dir(&self, run: &RunId) -> PathBuf {
        self.dir.join(run.as_str())
    }

    /// Locks a run's journal and opens it for appending. Creates the directory of a new run.
    ///
    /// `expected_len` is the journal's length when the caller read it, or 0 if there was none. If a host's `copy` is
    /// given, it replaces the journal.
    ///
    /// # Errors
    /// [`StoreError::Busy`] and [`StoreError::JournalChanged`]: nothing was written.
    pub fn open(
        &self,
        run: &RunId,
        cluster: &str,
        expected_len: u64,
        copy: Option<&str>,
    ) -> Result<FileJournal, StoreError> {
        let dir = self.run_dir(run);
        let path = self.journal_path(run);
        files::create_private_dir(&self.dir)?;
        self.lists().add(cluster, run, || files::create_private_dir(&dir))?;

        let lock = std::fs::File::open(&dir).map_err(|source| JournalError::Read { path: dir, source })?;
        // On a file system without locks only the markers on the hosts protect the run.
        let mut tries = 0;
        while let Err(TryLockError::WouldBlock) = lock.try_lock() {
            if tries == LOCK_TRIES {
                return Err(StoreError::Busy(run.clone()));
            }
            tries += 1;
            std::thread::sleep(LOCK_RETRY_INTERVAL);
        }

        if std::fs::metadata(&path).map_or(0, |record| record.len()) != expected_len {
            return Err(StoreError::JournalChanged(run.clone()));
        }

        if let Some(copy) = copy {
            files::write_private(&path, copy.as_bytes())?;
        }
        Ok(FileJournal::open(&path, self.clone(), lock)?)
    }

    fn lists(&self) -> ClusterLists<'_> {
        ClusterLists::new(self)
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The IDs of all runs in no order, including runs that have no record yet. It opens no journal.
    pub fn list_ids(&self) -> Result<Vec<RunId>, StoreError> {
        let entries = match std::fs::read_dir(&self.dir) {
            Ok(entries) => entries,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(source) => return Err(StoreError::List { path: self.dir.clone(), source }),
        };
        Ok(entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect())
    }

    /// The same for one cluster, including runs whose cluster is unknown.
    pub fn list_ids_of(&self, cluster: &str) -> Result<Vec<RunId>, StoreError> {
        Ok(self.lists().read(cluster)?.into_iter().collect())
    }

    /// The time of the first record. `None`: it is missing or incomplete, so the run has done nothing.
    fn read_start_time(&self, run: &RunId) -> Option<jiff::Timestamp> {
        let mut first = Vec::new();
        let journal = std::fs::File::open(self.journal_path(run)).ok()?;
        BufReader::new(journal).read_until(b'\n', &mut first).ok()?;
        if !first.ends_with(b"\n") {
            return None;
        }

        // Parsing the whole line would parse the plan, which is nearly all of it.
        let head = String::from_utf8_lossy(&first[..first.len().min(TIMESTAMP_PREFIX_BYTES)]);
        let at = head.split_once("\"at\":\"").and_then(|(_, rest)| rest.split('"').next());
        Some(at.and_then(|at| at.parse().ok()).unwrap_or(jiff::Timestamp::MIN))
    }

    /// The runs of one cluster or of all, newest first, without those that have no record yet. A run whose cluster is
    /// unknown because its journal is unreadable belongs to each cluster.
    pub fn summaries(&self, cluster: Option<&str>) -> Result<Vec<RunListing>, StoreError> {
        let lists = match cluster {
            Some(cluster) => [(cluster_lists::name_list(cluster), self.lists().read(cluster)?)].into(),
            None => self.lists().read_all()?,
        };

        let mut dated: Vec<_> = lists.iter().flat_map(|(list, runs)| self.summarize(list, runs)).collect();
        dated.retain(|(_, (_, summary))| match (summary, cluster) {
            (Ok(summary), Some(cluster)) => summary.cluster == cluster,
            _ => true,
        });
        // Do not sort by ID. It contains the time of planning, and a plan may be run much later.
        dated.stable_sort_by(|(began, (run, _)), (other_began, (other, _))| (other_began, other).cmp(&(began, run)));
        Ok(dated.into_iter().map(|(_, listing)| listing).collect())
    }

    /// Each run with its start time. Summaries of runs that have ended are cached.
    fn summarize(&self, list: &str, runs: &BTreeSet<RunId>) -> Vec<(jiff::Timestamp, RunListing)> {
        let path = self.lists().summaries_path(list);
        let mut index = Index::open(&path);
        let mut listed = Vec::new();

        for run in runs {
            let Some(stamp) = FileStamp::read(&self.journal_path(run)) else { continue };
            if let Some(known) = index.get(run, stamp) {
                listed.push((known.summary.began, (run.clone(), Ok(known.summary.clone()))));
                continue;
            }

            let Some(began) = self.read_start_time(run) else { continue };
            let stored = self.load(run);
            if let Ok(stored) = &stored
                && stored.state.has_ended()
            {
                index.put(run, FinishedRun { stamp, summary: stored.summary() });
            }
            listed.push((began, (run.clone(), stored.map(|stored| stored.summary()))));
        }

        index.save(&path, |run| runs.contains(run));
        listed
    }

    /// The run of one cluster or of all that began last.
    pub fn find_newest(&self, cluster: Option<&str>) -> Result<Option<RunId>, StoreError> {
        Ok(self.summaries(cluster)?.into_iter().next().map(|(run, _)| run))
    }

    /// Deletes finished runs of a cluster, and returns their number. It skips a run that a process has open, or whose
    /// directory contains other files.
    pub fn delete(&self, cluster: &str, runs: &[RunId]) -> usize {
        self.lists().remove(cluster, runs, |run| self.delete_directory(run))
    }

    fn delete_directory(&self, run: &RunId) -> bool {
        let dir = self.run_dir(run);
        let Ok(lock) = std::fs::File::open(&dir) else {
            return false;
        };
        if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
            return false;
        }

        ownership::delete(&self.journal_path(run), Kind::RunFile).is_ok()
            && ownership::delete_empty_directory(&dir).is_ok()
    }

    /// Finds a run by its ID or a unique prefix.
    pub fn find(&self, prefix: &str) -> Result<RunId, StoreError> {
        let mut runs = match prefix.parse() {
            Ok(run) => vec![run],
            Err(_) => self.list_ids()?,
        };
        runs.retain(|run| run.is_named_by(prefix) && self.read_start_time(run).is_some());
        runs.sort_unstable();
        Ok(id::resolve(prefix, &runs)?.clone())
    }

    pub fn load(&self, run: &RunId) -> Result<StoredRun, StoreError> {
        let path = self.journal_path(run);
        let bytes = journal::read(&path)?;
        parse_run(&path, &bytes)
    }

    pub fn journal_path(&self, run: &RunId) -> PathBuf {
        self.run_dir(run).join(JOURNAL)
    }

    /// Returns `None` if this machine has no journal of the run.
    pub fn read_journal(&self, run: &RunId) -> Result<Option<String>, StoreError> {
        let path = self.journal_path(run);
        match std::fs::read_to_string(&path) {
            Ok(text) => Ok(Some(text)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(JournalError::Read { path, source }.into()),
        }
    }

    /// Parses a host's copy of a journal.
    pub fn parse_journal(text: &str) -> Result<StoredRun, StoreError> {
        let origin = Path::new("the host's copy of the journal");
        parse_run(origin, text.as_bytes())
    }
}

fn parse_run(path: &Path, bytes: &[u8]) -> Result<StoredRun, StoreError> {
    let events = journal::parse(path, bytes)?;
    let Some(EventKind::Created { plan, .. }) = events.first().map(|event| &event.kind) else {
        let reason = "the journal does not begin with its plan".to_owned();
        return Err(JournalError::Damaged { path: path.to_owned(), line: 1, reason }.into());
    };

    let plan = plan.as_ref().clone();
    let state = State::try_from_events(&plan, &events).map_err(|(record, reason)| JournalError::Damaged {
        path: path.to_owned(),
        line: usize::try_from(record).unwrap_or_default(),
        reason,
    })?;
    Ok(StoredRun { id: plan.run.clone(), plan, events, state, bytes: bytes.len() as u64 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_process_opens_the_journal_and_only_if_it_is_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::new(dir.path().to_owned());
        let run: RunId = "2026-11-20-1304-k3f9".parse().unwrap();
        let first = store.open(&run, "prod", 0, None).unwrap();
        assert!(matches!(store.open(&run, "prod", 0, None), Err(StoreError::Busy(_))));
        drop(first);
        drop(store.open(&run, "prod", 0, Some("a copy\n")).unwrap());
        let late = store.open(&run, "prod", 0, Some("another\n"));
        assert!(matches!(late, Err(StoreError::JournalChanged(_))), "{late:?}");
        assert_eq!(store.read_journal(&run).unwrap().as_deref(), Some("a copy\n"));
        store.open(&run, "prod", 7, None).unwrap();
    }

    #[test]
    fn runs_are_listed_by_start_time() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::new(dir.path().to_owned());
        for (run, at) in [
            ("2026-11-20-1304-zzzz", "2026-11-20T13:04:01Z"),
            ("2026-11-20-1304-aaaa", "2026-11-20T13:04:57Z"),
            ("2026-11-20-1304-mmmm", "2026-11-20T13:04:30Z"),
            ("2026-11-20-1303-qqqq", "2026-11-20T13:03:59Z"),
            ("2026-11-20-1305-bbbb", "2026-11-20T13:05:00Z"),
            // Planned early, but confirmed late.
            ("2026-11-20-1200-pppp", "2026-11-20T13:04:45Z"),
        ] {
            let run = store.run_dir(&run.parse().unwrap());
            files::create_private_dir(&run).unwrap();
            let first = format!(
                "{{\"seq\":1,\"at\":\"{at}\",\"kind\":{{\"created\":{{\"schema\":\"etcdops/journal/v1\"}}}}}}\n{{\"at\":\"2027-01-01T00:00:00Z\"}}\n"
            );
            files::write_private(&run.join(JOURNAL), first.as_bytes()).unwrap();
        }
        // A run whose first record was cut off by a full disk.
        let never = store.run_dir(&"2026-11-20-1306-nnnn".parse().unwrap());
        files::create_private_dir(&never).unwrap();
        files::write_private(&never.join(JOURNAL), b"{\"at\":\"2026-11-20T").unwrap();
        let listed: Vec<String> =
            store.summaries(None).unwrap().iter().map(|(run, _)| run.as_str()[11..].to_owned()).collect();
        assert_eq!(listed, ["1305-bbbb", "1304-aaaa", "1200-pppp", "1304-mmmm", "1304-zzzz", "1303-qqqq"]);
    }
}
