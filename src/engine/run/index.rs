//! A cache of the summaries of a cluster's finished runs, so that their journals need not be read again. It can be deleted at any time.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::base::files;
use crate::base::id::RunId;
use crate::cluster::runs::summary::RunSummary;

/// The size and modification time of a file, used to detect changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileStamp {
    bytes: u64,
    seconds: i64,
    nanos: i64,
}

impl FileStamp {
    pub(super) fn read(journal: &Path) -> Option<Self> {
        let found = std::fs::metadata(journal).ok()?;
        Some(Self { bytes: found.len(), seconds: found.mtime(), nanos: found.mtime_nsec() })
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct FinishedRun {
    pub(super) stamp: FileStamp,
    pub(super) summary: RunSummary,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Index {
    /// The build that wrote the index. Other builds may summarize runs differently.
    made_by: String,
    runs: BTreeMap<RunId, FinishedRun>,
    #[serde(skip)]
    changed: bool,
}

impl Index {
    /// Returns an empty index if the file is missing, or if another build wrote it.
    pub(super) fn open(path: &Path) -> Self {
        let text = std::fs::read(path).unwrap_or_default();
        let found: Option<Self> = serde_json::from_slice(&text).ok();
        let made_by = compute_build_id();
        found.filter(|found| found.made_by == made_by).unwrap_or(Self { made_by, ..Self::default() })
    }

    /// Returns the entry of a run unless its journal has changed.
    pub(super) fn get(&self, run: &RunId, stamp: FileStamp) -> Option<&FinishedRun> {
        self.runs.get(run).filter(|entry| entry.stamp == stamp)
    }

    pub(super) fn put(&mut self, run: &RunId, entry: FinishedRun) {
        self.runs.insert(run.clone(), entry);
        self.changed = true;
    }

    /// Saves the index without deleted runs. If that fails, only the next list is slower.
    pub(super) fn save(mut self, path: &Path, exists: impl Fn(&RunId) -> bool) {
        let before = self.runs.len();
        self.runs.retain(|run, _| exists(run));
        if (self.changed || self.runs.len() != before)
            && let Ok(text) = serde_json::to_vec(&self)
        {
            let _ignored = files::write_cache(path, &text);
        }
    }
}

/// Includes the size and modification time of the executable, because development builds share a version number.
fn compute_build_id() -> String {
    let built = std::env::current_exe().ok().and_then(|path| FileStamp::read(&path));
    let built = built.map_or_else(String::new, |stamp| format!(" {}-{}", stamp.bytes, stamp.seconds));
    format!("{}{built}", env!("CARGO_PKG_VERSION"))
}
