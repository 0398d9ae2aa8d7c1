//! A playground for a rehearsal. It contains the secrets of a backup, so it must not outlive the process that made it. All its processes have
//! an environment variable with its directory: so they are found even if their parents were killed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::PlaygroundError;
use super::process::{RecordedProcess, with_variable};
use crate::base::draft;

/// Its value is the playground's directory.
pub const VARIABLE: &str = "ETCDOPS_REHEARSAL";

/// A killed process that waits for a disk may take a while to disappear.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// Kills all processes of the playground in `root`, and those that they start meanwhile.
pub async fn end(root: &Path) -> Result<(), PlaygroundError> {
    let until = Instant::now() + KILL_TIMEOUT;
    loop {
        let running = with_variable(VARIABLE).into_iter().filter(|(_, place)| place == root);
        let running: Vec<RecordedProcess> = running.map(|(process, _)| process).collect();
        let Some(first) = running.first() else { return Ok(()) };
        if Instant::now() >= until {
            return Err(PlaygroundError::DirStillInUse { pid: first.pid, path: root.to_owned() });
        }
        for process in running {
            // An error is ignored: a process that still runs is found again.
            let _ = process.signal(Signal::KILL);
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Ends what is left of rehearsals whose process was killed together with the one that watches it.
pub async fn end_abandoned() -> Result<(), PlaygroundError> {
    let places: BTreeSet<PathBuf> = with_variable(VARIABLE).into_iter().map(|(_, place)| place).collect();
    for root in places {
        if !root.parent().is_some_and(draft::is_in_use) {
            end(&root).await?;
        }
    }
    Ok(())
}
