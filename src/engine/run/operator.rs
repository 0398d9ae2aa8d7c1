//! The operator and the process of a run, and whether such a process still runs.

use std::fs;
use std::path::Path;

use crate::engine::event::Operator;

/// This process.
pub fn here() -> Operator {
    let user = ["SUDO_USER", "USER", "LOGNAME"].iter().find_map(|name| std::env::var(name).ok());
    let user = user.unwrap_or_else(name_of_this_user);
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let pid = std::process::id();
    Operator { who: format!("{user}@{host}"), machine: machine(), pid, pid_started: started(pid).unwrap_or(0) }
}

/// Whether the process of a run still runs. `None`: it ran on another machine, or this account cannot see it.
pub fn lives(operator: &Operator) -> Option<bool> {
    let is_visible = operator.machine == machine() && !is_hidden(operator.pid);
    is_visible.then(|| started(operator.pid) == Some(operator.pid_started))
}

/// Whether the process belongs to another user, and `hidepid` hides it.
fn is_hidden(pid: u32) -> bool {
    let exists = |pid| rustix::process::test_kill_process(pid) == Err(rustix::io::Errno::PERM);
    let number = i32::try_from(pid).ok().and_then(rustix::process::Pid::from_raw);
    number.is_some_and(exists) && fs::read(format!("/proc/{pid}/stat")).is_err()
}

/// The name in `/etc/passwd`, or the number.
fn name_of_this_user() -> String {
    let number = rustix::process::getuid().as_raw().to_string();
    let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let mut fields = users.lines().map(|line| line.split(':').collect::<Vec<_>>());
    let own = fields.find(|fields| fields.get(2) == Some(&number.as_str()));
    own.and_then(|fields| fields.first().map(|name| (*name).to_owned())).unwrap_or(number)
}

/// The ID of this machine, or of its boot: in containers `/etc/machine-id` is often empty.
fn machine() -> String {
    let id = first_text(&["/etc/machine-id", "/proc/sys/kernel/random/boot_id"].map(Path::new));
    id.unwrap_or_else(|| "unknown".to_owned())
}

/// The text of the first file that has any.
fn first_text(files: &[&Path]) -> Option<String> {
    let texts = files.iter().filter_map(|file| fs::read_to_string(file).ok());
    texts.map(|text| text.trim().to_owned()).find(|text| !text.is_empty())
}

/// When a running process was started, in clock ticks since boot (field 22 of `/proc/PID/stat`).
fn started(pid: u32) -> Option<u64> {
    start_of(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

/// `None` for a dead process. Its entry remains, in state Z or X, until its parent waits for it, which in a container may never happen.
fn start_of(stat: &str) -> Option<u64> {
    let mut after_name = stat[stat.rfind(')')? + 1..].split_whitespace();
    let state = after_name.next()?;
    (!matches!(state, "Z" | "X" | "x")).then(|| after_name.nth(18)?.parse().ok())?
}

#[cfg(test)]
mod tests {
    use super::{first_text, here, lives, start_of};
    use crate::base::files::write_private;

    #[test]
    fn an_empty_machine_id_does_not_count() {
        let folder = tempfile::tempdir().unwrap();
        let (empty, boot) = (folder.path().join("machine-id"), folder.path().join("boot_id"));
        write_private(&empty, b"\n").unwrap();
        write_private(&boot, b"1f2e\n").unwrap();
        assert_eq!(first_text(&[&empty, &boot]).as_deref(), Some("1f2e"));
    }

    #[test]
    fn a_killed_process_that_is_still_listed_is_dead() {
        let stat = |state: &str| {
            format!("4711 (etcdops (x) {state}) {state} 1 4711 4711 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 90210 0 0")
        };
        assert_eq!(start_of(&stat("S")), Some(90210));
        for dead in ["Z", "X"] {
            assert_eq!(start_of(&stat(dead)), None, "{dead}");
        }
    }

    #[test]
    fn a_reused_process_id_is_another_process() {
        let me = here();
        assert_eq!(lives(&me), Some(true));
        assert_eq!(
            lives(&crate::engine::event::Operator { pid_started: me.pid_started + 1, ..me.clone() }),
            Some(false)
        );
        assert_eq!(lives(&crate::engine::event::Operator { machine: "elsewhere".to_owned(), ..me }), None);
    }
}
