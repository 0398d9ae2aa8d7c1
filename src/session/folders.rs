//! The folders for this user's files.

use std::path::{Path, PathBuf};

use etcetera::BaseStrategy;
use etcetera::base_strategy::Xdg;

use crate::base::files::{create_private_dir, write_private};

/// `$XDG_STATE_HOME/etcdops`: runs and records.
pub fn state() -> PathBuf {
    below(|user| user.state_dir().or_else(|| Some(user.data_dir())))
}

/// `$XDG_CACHE_HOME/etcdops`: what may be lost.
pub fn cache() -> PathBuf {
    below(|user| Some(user.cache_dir()))
}

/// The last known state of each cluster.
pub fn records() -> PathBuf {
    state().join("clusters")
}

/// The last rehearsal of a recovery of each cluster.
pub fn rehearsals() -> PathBuf {
    state().join("rehearsals")
}

/// `$XDG_CONFIG_HOME/etcdops`: what the user writes.
pub fn config() -> PathBuf {
    below(|user| Some(user.config_dir()))
}

/// The user's own runbooks.
pub fn runbooks() -> PathBuf {
    config().join("runbooks")
}

/// The default place for backups.
pub fn backups() -> PathBuf {
    state().join("backups")
}

/// The folder of runs.
pub fn runs() -> PathBuf {
    state().join("runs")
}

/// The file of a cluster in a folder that has one for each.
pub(super) fn file_of(cluster: &str, folder: &Path) -> PathBuf {
    folder.join(cluster.replace(['/', '\0'], "_"))
}

/// Writes a small file, or empties it if it has no content. Failures are ignored: it holds only what another look finds out again.
pub(super) fn try_replace(path: &Path, content: Option<&[u8]>) {
    // These files have no marker that would allow deleting them.
    let content = content.unwrap_or_default();
    let is_needed = !content.is_empty() || path.metadata().is_ok_and(|file| file.len() > 0);
    if is_needed && path.parent().is_some_and(|folder| create_private_dir(folder).is_ok()) {
        let _ = write_private(path, content);
    }
}

fn below(choose: impl FnOnce(&Xdg) -> Option<PathBuf>) -> PathBuf {
    let user = etcetera::choose_base_strategy().ok();
    user.as_ref().and_then(choose).unwrap_or_else(|| PathBuf::from(".")).join("etcdops")
}
