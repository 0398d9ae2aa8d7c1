//! Reads records that the scripts of several service kinds write.

use std::collections::BTreeMap;

use super::ServiceState;
use crate::base::frame::Frame;
use crate::cluster::metrics::OpenFiles;

/// Clock ticks per second in /proc, on every Linux that etcd runs on.
const TICKS_PER_SECOND: u64 = 100;

/// The state of a service in systemd's terms, to which the other managers map theirs.
#[derive(Clone, Copy)]
pub(super) struct RunState {
    pub(super) active: &'static str,
    pub(super) sub: &'static str,
}

pub(super) const RUNNING: RunState = RunState { active: "active", sub: "running" };
pub(super) const RESTARTING: RunState = RunState { active: "activating", sub: "auto-restart" };
pub(super) const STOPPING: RunState = RunState { active: "deactivating", sub: "stop" };
pub(super) const STOPPED: RunState = RunState { active: "inactive", sub: "dead" };

pub(super) fn set_state(service: &mut ServiceState, state: RunState) {
    service.unit.active = state.active.into();
    service.unit.sub = state.sub.to_owned();
}

/// The records of this key, each split into its first line, the title, and the rest.
pub fn list_titled_records(records: &Frame, key: &str) -> Vec<(String, String)> {
    let split = |text: &String| {
        let (title, rest) = text.split_once('\n').unwrap_or((text, ""));
        (title.to_owned(), rest.to_owned())
    };
    records.all_texts(key).iter().map(split).collect()
}

pub(super) fn read_process_and_log(service: &mut ServiceState, records: &Frame) {
    let started = parse_uptime_at_start(records);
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

/// In seconds.
fn parse_uptime_at_start(records: &Frame) -> Option<u64> {
    // Field 22 of /proc/PID/stat; the record begins with field 3.
    let ticks: u64 = records.text("stat")?.split_ascii_whitespace().nth(19)?.parse().ok()?;
    Some(ticks / TICKS_PER_SECOND)
}

/// Times in RFC 3339, by the name of the timer.
#[derive(Default)]
pub struct RevertTimers {
    pub due: BTreeMap<String, String>,
    /// When the host stopped retrying a revert that kept failing.
    pub abandoned: BTreeMap<String, String>,
}

pub fn parse_revert_timers(frame: &Frame) -> RevertTimers {
    let mut timers = RevertTimers::default();
    for (title, abandoned_at) in list_titled_records(frame, "lease") {
        let Some((name, due_at)) = title.trim().split_once(' ') else {
            continue;
        };
        timers.due.insert(name.to_owned(), due_at.to_owned());

        let abandoned_at = abandoned_at.trim();
        if !abandoned_at.is_empty() {
            timers.abandoned.insert(name.to_owned(), abandoned_at.to_owned());
        }
    }
    timers
}
