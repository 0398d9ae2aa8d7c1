//! The working directory of a rehearsal. A second process cleans it up when this one exits or is killed.

use std::io;
use std::path::{Path, PathBuf};

use tokio::io::AsyncReadExt;
use tokio::process::Child;
use tokio::signal::unix::{SignalKind, signal};

use crate::base::clock::now;
use crate::base::draft::{self, DirDraft};
use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::base::machine;
use crate::playground::drill;
use crate::session::{Exit, Failure};
use crate::transport::process;

/// A temporary directory, with the process that watches over it.
pub(super) struct Workspace {
    draft: DirDraft,
    watcher: Child,
}

/// The playground in the directory.
fn root(dir: &Path) -> PathBuf {
    dir.join("cluster")
}

/// Others may share the directory: the name says which machine works in it.
fn name() -> String {
    let machine: String = machine::id().chars().take(8).collect();
    format!("rehearsal-{machine}")
}

/// Removes what this machine left before a power cut.
fn sweep(parent: &Path, name: &str) {
    draft::remove_stale_drafts(parent);
    let entries = std::fs::read_dir(parent).into_iter().flatten().flatten();
    for entry in entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(&format!(".{name}-"))) {
        if !draft::is_in_use(&entry.path()) {
            // Best effort: a leftover does no harm.
            let _ = draft::discard(&entry.path());
        }
    }
}

impl Workspace {
    /// Removes the remains of an earlier rehearsal first: its watcher may have been killed as well.
    pub(super) async fn make(parent: &Path) -> Result<Self, Failure> {
        let failed =
            |error: &dyn std::error::Error| Failure::from_error(Exit::Refused, error).cause("nothing was started");
        drill::end_abandoned().await.map_err(|error| failed(&error))?;
        let parent = std::path::absolute(parent).map_err(|error| failed(&error))?;
        let name = name();
        sweep(&parent, &name);
        let draft =
            DirDraft::begin(&parent, &format!("{name}-{}", RunId::new(now()))).map_err(|error| failed(&error))?;
        let dir = draft.dir().display().to_string();
        let watcher = process::spawn_watcher(&["rehearse", "--watch", &dir]).map_err(|error| failed(&error))?;
        Ok(Self { draft, watcher })
    }

    pub(super) fn root(&self) -> PathBuf {
        root(self.draft.dir())
    }

    /// The directory for what the recovery records.
    pub(super) fn dir_for(&self, name: &str) -> PathBuf {
        self.draft.dir().join("own").join(name)
    }

    /// Returns when all processes have ended and the directory is gone.
    pub(super) async fn remove(mut self) -> Result<(), Failure> {
        drop(self.watcher.stdin.take());
        let ended = self.watcher.wait_with_output().await;
        let reason = match ended {
            Ok(ended) if ended.status.success() => return Ok(()),
            Ok(ended) => String::from_utf8_lossy(&ended.stderr).trim().to_owned(),
            Err(error) => error.to_string(),
        };
        let dir = self.draft.dir().display();
        Err(Failure::new(Exit::Failed, format!("failed to delete the temporary cluster in {dir}"))
            .cause(reason)
            .cause("it contains all data of the backup, including secrets")
            .hint(Hint::text("the next `") + etcdops("rehearse") + "` removes it"))
    }
}

/// The second process: waits until its input ends, then cleans up. It ignores the signals that end a whole session.
pub(super) async fn watch(dir: &Path) -> Result<Exit, Failure> {
    let kinds = [SignalKind::terminate(), SignalKind::interrupt(), SignalKind::hangup()];
    let _unheeded: Vec<_> = kinds.into_iter().map(signal).collect();
    let _: io::Result<usize> = tokio::io::stdin().read_to_end(&mut Vec::new()).await;
    let failed = |error: &dyn std::error::Error| Failure::from_error(Exit::Failed, error);
    drill::end(&root(dir)).await.map_err(|error| failed(&error))?;
    draft::discard(dir).map_err(|error| failed(&error))?;
    Ok(Exit::Done)
}
