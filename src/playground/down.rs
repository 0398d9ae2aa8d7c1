//! Stops and removes the playground.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::layout::host_dir;
use super::lock::lock;
use super::power::power_on_all;
use super::process::{RecordedProcess, holders, read_pid_file, revert_timer_processes};
use super::state::{PlayHost, PlaygroundState};
use super::{PlaygroundError, map_io_error};
use crate::base::ownership::{self, Kind};

/// The time that etcd has to stop: it hands over its leadership first.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The time that a killed process has to disappear.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// What `down` did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Down {
    /// Hosts whose process was stopped.
    pub stopped: Vec<String>,
    /// Stopped hosts whose process had to be killed.
    pub killed: Vec<String>,
    pub removed: PathBuf,
}

/// Stops what runs, by process number and start time, and removes the playground's directory. `None`: there is none.
pub async fn down(root: &Path) -> Result<Option<Down>, PlaygroundError> {
    if !root.exists() {
        return Ok(None);
    }
    let _lock = lock(root)?;
    let Some(state) = PlaygroundState::load(root)? else {
        // `up` was interrupted before it wrote a state file, or the directory belongs to something else.
        refuse_foreign_files(root)?;
        // Without a state file nothing is provably ours. Temporary files stay, and do not prevent the next `up`.
        let _ = ownership::delete_empty_directory(root);
        return Ok(None);
    };
    let hosts: Vec<&PlayHost> = state.hosts.iter().collect();
    let running = running(root, &hosts);
    end_timers(root, &hosts);
    power_on_all(root, &state).await?;
    let killed = stop_all(&running).await?;
    // Others may still have something of the playground open.
    if let Some(pid) = left_after(KILL_TIMEOUT, || holders(root)).await.first().copied() {
        return Err(PlaygroundError::DirStillInUse { pid, path: root.to_owned() });
    }
    ownership::delete(root, Kind::Playground).map_err(map_io_error("remove", root))?;
    Ok(Some(Down { stopped: running.into_iter().map(|(host, _)| host).collect(), killed, removed: root.to_owned() }))
}

/// Kills etcd on these hosts at once. Its data stays.
pub async fn kill_members(root: &Path, hosts: &[&PlayHost]) -> Result<(), PlaygroundError> {
    kill_all(&running(root, hosts)).await
}

/// Like [`kill_members`], and also ends the timers that could start etcd again.
pub(super) async fn kill_hosts(root: &Path, hosts: &[&PlayHost]) -> Result<(), PlaygroundError> {
    end_timers(root, hosts);
    kill_members(root, hosts).await
}

fn end_timers(root: &Path, hosts: &[&PlayHost]) {
    for host in hosts {
        revert_timer_processes(&host_dir(root, &host.name)).into_iter().for_each(RecordedProcess::end_group);
    }
}

fn running(root: &Path, hosts: &[&PlayHost]) -> Vec<(String, RecordedProcess)> {
    let hosts = hosts.iter();
    hosts
        .filter_map(|host| Some((host.name.clone(), read_pid_file(&host_dir(root, &host.name))?)))
        .filter(|(_, process)| process.alive())
        .collect()
}

/// Stops all processes in parallel, and kills those that do not end in time. Returns the hosts of the latter.
async fn stop_all(running: &[(String, RecordedProcess)]) -> Result<Vec<String>, PlaygroundError> {
    signal_all(running, Signal::TERM)?;
    let stubborn = left_after(STOP_TIMEOUT, || alive(running)).await;
    kill_all(&stubborn).await?;
    Ok(stubborn.into_iter().map(|(host, _)| host).collect())
}

async fn kill_all(processes: &[(String, RecordedProcess)]) -> Result<(), PlaygroundError> {
    signal_all(processes, Signal::KILL)?;
    match left_after(KILL_TIMEOUT, || alive(processes)).await.into_iter().next() {
        Some((host, process)) => Err(PlaygroundError::StopFailed { host, pid: process.pid }),
        None => Ok(()),
    }
}

fn signal_all(processes: &[(String, RecordedProcess)], signal: Signal) -> Result<(), PlaygroundError> {
    for (_, process) in processes {
        let place = PathBuf::from(format!("/proc/{}", process.pid));
        process.signal(signal).map_err(map_io_error("signal the process", &place))?;
    }
    Ok(())
}

fn alive(processes: &[(String, RecordedProcess)]) -> Vec<(String, RecordedProcess)> {
    processes.iter().filter(|(_, process)| process.alive()).cloned().collect()
}

/// Waits until nothing is left. Returns what still is after the timeout.
pub(super) async fn left_after<T>(timeout: Duration, query: impl Fn() -> Vec<T>) -> Vec<T> {
    let end = Instant::now() + timeout;
    loop {
        let left = query();
        if left.is_empty() || Instant::now() >= end {
            return left;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Refuses a directory without a state that holds more than `up` leaves when it is ended early.
pub(super) fn refuse_foreign_files(root: &Path) -> Result<(), PlaygroundError> {
    for entry in fs::read_dir(root).map_err(map_io_error("read the directory", root))? {
        let name = entry.map_err(map_io_error("read the directory", root))?.file_name().to_string_lossy().into_owned();
        // Half-written files of `write_private`.
        if !name.starts_with(".etcdops-") {
            return Err(PlaygroundError::ForeignFiles { path: root.to_owned(), example: name });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::files::write_private;
    use crate::cluster::version::Version;

    #[tokio::test]
    async fn only_what_a_playground_wrote_is_removed() {
        let top = tempfile::tempdir().unwrap();
        let root = top.path().join("playground");
        assert_eq!(down(&root).await.unwrap(), None);
        fs::create_dir(&root).unwrap();
        write_private(&root.join("thesis.txt"), b"x").unwrap();
        let error = down(&root).await.unwrap_err();
        assert!(error.to_string().contains("thesis.txt"), "{error}");
        assert!(root.join("thesis.txt").exists());
    }

    #[tokio::test]
    async fn a_pid_that_is_used_again_is_left_alone() {
        let top = tempfile::tempdir().unwrap();
        let root = top.path().join("playground");
        let dir = host_dir(&root, "etcd-1");
        fs::create_dir_all(&dir).unwrap();
        let created = "2026-11-20T13:00:00Z".parse().unwrap();
        PlaygroundState::new("/x/etcd".into(), Version::new(3, 5, 0), created, &[1, 2], 1).save(&root).unwrap();
        // This very process, with a start time that is not its own.
        write_private(&dir.join("pid"), format!("{} 1\n", std::process::id()).as_bytes()).unwrap();
        let done = down(&root).await.unwrap().unwrap();
        assert_eq!(done.stopped, Vec::<String>::new());
        assert!(!root.exists());
    }
}
