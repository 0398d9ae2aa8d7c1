//! The operator and the process of a run, and whether such a process still runs.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::base::{clock, directory, machine};
use crate::engine::event::Operator;

/// Identifies this user, machine and process.
pub fn current_operator() -> Operator {
    let user = ["SUDO_USER", "USER", "LOGNAME"].iter().find_map(|name| std::env::var(name).ok());
    let who = format!("{}@{}", user.unwrap_or_else(look_up_user), machine::host_name());
    let pid = std::process::id();
    let pid_started = read_stat(pid).and_then(|stat| parse_start_time(&stat)).unwrap_or_else(hold_process_lock);
    Operator { who, machine: machine::id(), pid, pid_started }
}

/// Returns `None` if the process ran on another machine, or if this account cannot see it.
///
/// A process ID may have been reused. Where `/proc` exists, the start time decides, because that also works for processes of other
/// accounts and of earlier releases. Elsewhere, each process holds a file lock.
pub fn is_process_alive(operator: &Operator) -> Option<bool> {
    if operator.machine != machine::id() {
        None
    } else if !machine::has_process(operator.pid) {
        Some(false)
    } else if machine::has_proc() {
        Some(parse_start_time(&read_stat(operator.pid)?) == Some(operator.pid_started))
    } else {
        is_locked(&lock_path(operator.pid, operator.pid_started))
    }
}

/// The file is empty, and is left for the system to delete with other temporary files.
fn lock_path(pid: u32, started: u64) -> PathBuf {
    std::env::temp_dir().join(format!("etcdops-{pid}-{started}.lock"))
}

/// Locks a file until this process exits, and returns the start time in its name.
fn hold_process_lock() -> u64 {
    static HELD: OnceLock<(u64, Option<File>)> = OnceLock::new();
    let (started, _) = HELD.get_or_init(|| {
        let started = clock::now().as_microsecond().unsigned_abs();
        // Without the file, other processes report the state of the run as unknown.
        let file = directory::create_new(&lock_path(std::process::id(), started)).ok();
        (started, file.filter(|file| file.lock().is_ok()))
    });
    *started
}

fn is_locked(path: &Path) -> Option<bool> {
    match directory::open(path).ok()?.try_lock_shared() {
        Ok(()) => Some(false),
        Err(TryLockError::WouldBlock) => Some(true),
        Err(TryLockError::Error(_)) => None,
    }
}

/// The name of this account, or its number if it has no name.
pub fn look_up_user() -> String {
    let name = uzers::get_current_username();
    name.map_or_else(|| uzers::get_current_uid().to_string(), |name| name.to_string_lossy().into_owned())
}

fn read_stat(pid: u32) -> Option<String> {
    fs::read_to_string(format!("/proc/{pid}/stat")).ok()
}

/// The start time in clock ticks since boot.
///
/// `None` for a dead process. Its entry remains, in state Z or X, until its parent waits for it, which in a container may never happen.
fn parse_start_time(stat: &str) -> Option<u64> {
    let mut after_name = stat[stat.rfind(')')? + 1..].split_whitespace();
    let state = after_name.next()?;
    if matches!(state, "Z" | "X" | "x") {
        return None;
    }
    after_name.nth(18)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::{current_operator, is_process_alive, parse_start_time};

    #[test]
    fn a_killed_process_that_is_still_listed_is_dead() {
        let stat = |state: &str| {
            format!("4711 (etcdops (x) {state}) {state} 1 4711 4711 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 90210 0 0")
        };
        assert_eq!(parse_start_time(&stat("S")), Some(90210));
        for dead in ["Z", "X"] {
            assert_eq!(parse_start_time(&stat(dead)), None, "{dead}");
        }
    }

    #[test]
    fn a_reused_process_id_is_another_process() {
        let me = current_operator();
        assert_eq!(is_process_alive(&me), Some(true));
        assert_eq!(
            is_process_alive(&crate::engine::event::Operator { pid_started: me.pid_started + 1, ..me.clone() }),
            Some(false)
        );
        assert_eq!(is_process_alive(&crate::engine::event::Operator { machine: "elsewhere".to_owned(), ..me }), None);
    }
}
