//! The processes of the playground, identified by process number and start time, never by name.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};

/// A process as the `pid` file of a host's directory names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordedProcess {
    pub(super) pid: u32,
    /// The start time in clock ticks since boot: it differs if the process number is used again.
    pub(super) started: u64,
}

/// The content of the `pid` file, if valid.
pub(super) fn read_pid_file(dir: &Path) -> Option<RecordedProcess> {
    parse(&fs::read_to_string(dir.join("pid")).ok()?)
}

/// The processes of a host's revert timers, which wait to revert a change. Each is the leader of its own group.
pub(super) fn revert_timer_processes(dir: &Path) -> Vec<RecordedProcess> {
    let Ok(entries) = fs::read_dir(dir.join("state")) else {
        return Vec::new();
    };
    entries
        .flatten()
        .filter(|entry| entry.file_name().to_string_lossy().ends_with(".pid"))
        .filter_map(|entry| parse(&fs::read_to_string(entry.path()).ok()?))
        .filter(|process| process.alive())
        .collect()
}

/// Processes of this user with this variable in the environment that they were started with, and its value.
pub(super) fn with_variable(variable: &str) -> Vec<(RecordedProcess, PathBuf)> {
    let value = |pid: u32| {
        let environment = fs::read(format!("/proc/{pid}/environ")).ok()?;
        let mut pairs = environment.split(|byte| *byte == 0);
        let value = pairs.find_map(|pair| pair.strip_prefix(variable.as_bytes())?.strip_prefix(b"="))?;
        Some(PathBuf::from(OsStr::from_bytes(value)))
    };
    let found = other_processes().filter_map(|pid| Some((RecordedProcess::of(pid)?, value(pid)?)));
    found.collect()
}

/// The numbers of all processes except this one.
fn other_processes() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    pids.filter(|pid| *pid != std::process::id())
}

fn parse(text: &str) -> Option<RecordedProcess> {
    let mut words = text.split_whitespace();
    let process = RecordedProcess { pid: words.next()?.parse().ok()?, started: words.next()?.parse().ok()? };
    words.next().is_none().then_some(process)
}

impl RecordedProcess {
    /// The process that has this number now.
    fn of(pid: u32) -> Option<Self> {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        let started = stat.rsplit_once(')')?.1.split_whitespace().nth(19)?.parse().ok()?;
        Some(Self { pid, started }).filter(|process| process.alive())
    }

    /// Whether this process still runs. A zombie does not.
    pub(super) fn alive(self) -> bool {
        fs::read_to_string(format!("/proc/{}/stat", self.pid)).is_ok_and(|stat| is_alive(&stat, self.started))
    }

    /// Ends this process and all of its group, if it still runs.
    pub(super) fn end_group(self) {
        if let Some(pid) = i32::try_from(self.pid).ok().and_then(Pid::from_raw)
            && self.alive()
        {
            // An error means that it has ended already.
            let _ = kill_process_group(pid, Signal::TERM);
        }
    }

    /// Sends a signal to this process. `false`: it has ended already.
    pub(super) fn signal(self, signal: Signal) -> io::Result<bool> {
        let Some(pid) = i32::try_from(self.pid).ok().and_then(Pid::from_raw) else {
            return Ok(false);
        };
        if !self.alive() {
            return Ok(false);
        }
        match kill_process(pid, signal) {
            Ok(()) => Ok(true),
            Err(rustix::io::Errno::SRCH) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

/// Parses `/proc/PID/stat`: the third field is the state, the 20th the number of threads, the 22nd the start time. The second one may contain
/// blanks and brackets. While other threads are still ending, the first one is already a zombie, but the files are open.
fn is_alive(stat: &str, started: u64) -> bool {
    let Some((_, rest)) = stat.rsplit_once(')') else {
        return false;
    };
    let fields: Vec<&str> = rest.split_whitespace().collect();
    let number = |index: usize| fields.get(index).and_then(|field| field.parse::<u64>().ok());
    let ended = matches!(fields.first(), Some(&("Z" | "X")) | None) && number(17).is_none_or(|threads| threads <= 1);
    !ended && number(19) == Some(started)
}

/// Processes that have a file below `dir` open, as far as this user may see that.
pub(super) fn holders(dir: &Path) -> Vec<u32> {
    other_processes().filter(|pid| holds(*pid, dir)).collect()
}

fn holds(pid: u32, dir: &Path) -> bool {
    fs::read_dir(format!("/proc/{pid}/fd")).is_ok_and(|files| {
        files.flatten().filter_map(|file| fs::read_link(file.path()).ok()).any(|target| target.starts_with(dir))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::File;

    fn own() -> RecordedProcess {
        RecordedProcess::of(std::process::id()).unwrap()
    }

    #[test]
    fn only_the_very_process_is_alive() {
        let own = own();
        assert!(own.alive());
        let other = RecordedProcess { started: own.started + 1, ..own };
        assert!(!other.alive());
        assert!(!other.signal(Signal::TERM).unwrap(), "a reused number is not signalled");
        let unknown = RecordedProcess { pid: 0, started: 1 };
        assert!(!unknown.alive() && !unknown.signal(Signal::TERM).unwrap());
    }

    #[test]
    fn an_ended_process_and_odd_names_are_read_right() {
        let fields = "1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 4242 20";
        assert!(is_alive(&format!("7 (a ) b) S {fields}"), 4242));
        assert!(is_alive(&format!("7 (etcd) Z {fields}"), 4242), "other threads still end");
        let last = fields.replace(" 17 18 ", " 1 18 ");
        assert!(!is_alive(&format!("7 (etcd) Z {last}"), 4242));
        assert!(!is_alive(&format!("7 (etcd) S {fields}"), 4243));
        assert!(!is_alive("", 0));
    }

    #[test]
    fn a_pid_file_that_makes_no_sense_is_none() {
        assert_eq!(parse("12 34\n"), Some(RecordedProcess { pid: 12, started: 34 }));
        for text in ["", "12", "x 3", "1 2 3", "-1 2"] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }

    #[test]
    fn our_own_open_files_do_not_count() {
        let root = tempfile::tempdir().unwrap();
        let _open = File::create(root.path().join("db")).unwrap();
        assert_eq!(holders(root.path()), Vec::<u32>::new());
    }
}
