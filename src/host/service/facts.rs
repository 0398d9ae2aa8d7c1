//! Reads records that the scripts of several service kinds write.

use std::collections::BTreeMap;

use super::ServiceState;
use crate::base::frame::Frame;
use crate::cluster::metrics::OpenFiles;

/// Clock ticks per second in /proc, on every Linux that etcd runs on.
const TICKS: u64 = 100;

/// The state of a running service, and of a stopped one, in systemd's words.
pub(super) const RUNNING: (&str, &str) = ("active", "running");
pub(super) const STOPPED: (&str, &str) = ("inactive", "dead");

pub(super) fn set_state(service: &mut ServiceState, (active, sub): (&str, &str)) {
    service.unit.active = active.into();
    service.unit.sub = sub.to_owned();
}

/// The records of this key, each split into its first line, the title, and the rest.
pub fn titled(records: &Frame, key: &str) -> Vec<(String, String)> {
    let split = |text: &String| {
        let (title, rest) = text.split_once('\n').unwrap_or((text, ""));
        (title.to_owned(), rest.to_owned())
    };
    records.all_texts(key).iter().map(split).collect()
}

/// Reads the start time of the process and the end of its log.
pub(super) fn read_run(service: &mut ServiceState, records: &Frame) {
    let started = boot_to_start(records);
    let since = |clock: &str| records.number::<u64>(clock).zip(started);
    service.process.started_at = since("btime").map(|(boot, started)| boot + started);
    service.process.age = since("uptime").map(|(uptime, started)| uptime.saturating_sub(started));
    service.process.open_files = records.text("open_files").as_deref().and_then(OpenFiles::parse);
    let log = records.text("log").unwrap_or_default();
    for line in log.lines() {
        match line.strip_prefix("previous-start ") {
            Some(line) => service.logs.previous.push(line.to_owned()),
            None => service.logs.last.push(line.to_owned()),
        }
    }
}

/// Seconds from the host's boot to the start of the process.
fn boot_to_start(records: &Frame) -> Option<u64> {
    // Field 22 of /proc/PID/stat; the record begins with field 3.
    let ticks: u64 = records.text("stat")?.split_ascii_whitespace().nth(19)?.parse().ok()?;
    Some(ticks / TICKS)
}

/// Returns the expiry times of revert timers, and the times at which the host abandoned them, both by name.
pub fn parse_revert_timers(frame: &Frame) -> (BTreeMap<String, String>, BTreeMap<String, String>) {
    let mut due = BTreeMap::new();
    let mut given_up = BTreeMap::new();
    for (first, second) in titled(frame, "lease") {
        let Some((name, when)) = first.trim().split_once(' ') else {
            continue;
        };
        due.insert(name.to_owned(), when.to_owned());
        let since = second.trim();
        if !since.is_empty() {
            given_up.insert(name.to_owned(), since.to_owned());
        }
    }
    (due, given_up)
}
