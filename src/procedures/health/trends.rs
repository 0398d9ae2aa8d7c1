//! Signs of slowness that cost no extra round trip: fsync time, file descriptors, and elections and restarts since the last check.
//!
//! They only point to `diagnose`, which finds the cause.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::examine::HostResponse;
use super::notes::Note;
use super::problems::name;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::{and_list, format_count, format_seconds, format_thousands};
use crate::base::sort::{CollectMap, StableSort};
use crate::cluster::member::Id;
use crate::cluster::metrics::{Metrics, START_TIME, Timings, WAL_FSYNC, format_milliseconds, is_same_start};
use crate::cluster::observed::{MemberHealth, MemberState};
use crate::findings::problem::{Code, Problem, notice, warning};
use crate::host::service::ServiceState;
use crate::observe::Evidence;

/// The mean WAL fsync from which a disk is reported.
const SLOW_FSYNC_MS: f64 = 250.0;

/// A member is slow if it responds this late, and ten times later than every other member.
const SLOW_RESPONSE_MS: f64 = 1500.0;

/// Fewer elections are only a note: a restart or a transfer by hand causes one or two.
const MANY_ELECTIONS: u64 = 4;

/// Without new writes, an fsync time stays valid for this long.
const FSYNC_LASTS: SignedDuration = SignedDuration::from_mins(5);

/// The counters of a cluster at its last check.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Checkpoint {
    pub cluster_id: Option<Id>,
    /// The last check of the healthy cluster. Elections and restarts count from then on.
    pub at: Timestamp,
    pub term: Option<u64>,
    pub processes: BTreeMap<Id, Process>,
    pub disks: BTreeMap<Id, Disk>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Process {
    /// Seconds since the epoch.
    started: Option<f64>,
    /// How often systemd has restarted the unit by itself.
    restarts: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Disk {
    started: f64,
    /// All fsyncs of the process.
    total: Timings,
    /// The fsyncs between the last two checks that had any, and the time of the second.
    recent: Timings,
    measured: Timestamp,
}

/// One check.
#[derive(Clone, Copy)]
pub struct Reading<'a> {
    pub evidence: &'a Evidence,
    pub hosts: &'a [HostResponse],
    pub now: Timestamp,
    pub is_healthy: bool,
    /// Whether a run since this time may have restarted members or moved leadership.
    pub was_planned: &'a dyn Fn(Timestamp) -> bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Trends {
    pub problems: Vec<Problem>,
    pub notes: Vec<Note>,
    /// The mean WAL fsync of each member since the last check, or else since its start.
    pub fsync_ms: BTreeMap<Id, f64>,
    pub next: Checkpoint,
}

impl Reading<'_> {
    fn members(&self) -> impl Iterator<Item = (Id, &MemberState)> {
        self.evidence.observed.members.iter().filter_map(|state| Some((state.member.as_ref()?.id, state)))
    }

    fn metrics(&self, state: &MemberState) -> Option<&Metrics> {
        self.evidence.metrics.get(&state.endpoint)
    }

    fn service(&self, state: &MemberState) -> Option<&ServiceState> {
        self.hosts.iter().find(|(host, _)| Some(host) == state.host.as_ref())?.1.as_ref().ok()
    }
}

/// Compares a check with the last one of the same cluster.
pub fn compare(reading: &Reading<'_>, before: Option<&Checkpoint>) -> Trends {
    let cluster_id = reading.evidence.observed.cluster_id;
    let before = before.filter(|before| cluster_id.is_none() || before.cluster_id == cluster_id);
    let mut trends = Trends {
        next: before.cloned().unwrap_or(Checkpoint { cluster_id, ..Checkpoint::default() }),
        ..Trends::default()
    };

    for (id, state) in reading.members() {
        if let Some(disk) = disk(reading, state, trends.next.disks.get(&id)) {
            if let Some(mean) = disk.recent.mean_ms() {
                trends.fsync_ms.insert(id, mean);
            }
            trends.problems.extend(slow_disk(state, &disk, reading.now));
            trends.next.disks.insert(id, disk);
        }
        trends.problems.extend(few_files(reading, state));
    }

    // During an outage, elections and restarts are symptoms. They are reported once it is over.
    if !reading.is_healthy {
        return trends;
    }

    trends.next.disks.retain(|id, _| reading.members().any(|(member, _)| member == *id));
    if trends.problems.is_empty() {
        trends.problems.extend(slow_member(reading));
    }
    trends.next.at = reading.now;
    trends.next.term = reading.members().filter_map(|(_, state)| state.raft_term).max();
    trends.next.processes = reading.members().map(|(id, state)| (id, process(reading, state))).collect_map();

    if let Some(before) = before {
        let (problems, notes) = changes(reading, before, &trends.next);
        if (!problems.is_empty() || !notes.is_empty()) && !(reading.was_planned)(before.at) {
            trends.problems.extend(problems);
            trends.notes = notes;
        }
    }
    trends
}

fn process(reading: &Reading<'_>, state: &MemberState) -> Process {
    Process {
        started: reading.metrics(state).and_then(|metrics| metrics.value(START_TIME)),
        restarts: reading.service(state).map(|service| u64::from(service.unit.restarts)),
    }
}

fn disk(reading: &Reading<'_>, state: &MemberState, before: Option<&Disk>) -> Option<Disk> {
    let metrics = reading.metrics(state)?;
    let started = metrics.value(START_TIME)?;
    let total = metrics.timings(WAL_FSYNC, "")?;
    let before = before.filter(|before| is_same_start(before.started, started));
    Some(match before.and_then(|before| Some((before, total.since(before.total)?))) {
        Some((before, recent)) if recent.count < 1.0 => *before,
        // Between frequent checks there may be too few fsyncs to judge, so they continue a slow series.
        Some((before, recent)) if recent.count < 3.0 && is_slow(recent) && is_slow(before.recent) => {
            let recent = Timings { sum: before.recent.sum + recent.sum, count: before.recent.count + recent.count };
            Disk { started, total, recent, measured: reading.now }
        }
        found => Disk { started, total, recent: found.map_or(total, |(_, recent)| recent), measured: reading.now },
    })
}

fn is_slow(fsyncs: Timings) -> bool {
    fsyncs.mean_ms() >= Some(SLOW_FSYNC_MS)
}

fn slow_disk(state: &MemberState, disk: &Disk, now: Timestamp) -> Option<Problem> {
    let mean =
        disk.recent.mean_ms().filter(|_| is_slow(disk.recent) && now.duration_since(disk.measured) <= FSYNC_LASTS)?;
    (disk.recent.count >= 3.0 || disk.recent.sum >= 3.0).then(|| {
        let text = format!(
            "A WAL fsync on {} takes {} on average. etcd needs under 10 ms.",
            name(state),
            format_milliseconds(mean)
        );
        warning(Code::FsyncSlow, text, etcdops("diagnose"))
    })
}

fn few_files(reading: &Reading<'_>, state: &MemberState) -> Option<Problem> {
    let on_host = reading.service(state).and_then(|service| service.process.open_files);
    let files = on_host.or_else(|| reading.metrics(state)?.open_files()).filter(|files| files.is_near_limit())?;
    let effect = if state.standing == MemberHealth::Unreachable {
        "accepts no more clients"
    } else {
        "will soon refuse clients"
    };
    let text = format!(
        "{} has {} of {} file descriptors open, and {effect}.",
        name(state),
        format_thousands(files.open),
        format_thousands(files.limit)
    );
    let hint = Hint::when("To find the client that holds them", etcdops("diagnose")).line(format!(
        "To raise the limit in a systemd unit, set LimitNOFILE={}.",
        files.limit.saturating_mul(2).max(65_536)
    ));
    Some(warning(Code::FileDescriptorsLow, text, hint))
}

fn slow_member(reading: &Reading<'_>) -> Option<Problem> {
    let mut latencies: Vec<(f64, &MemberState)> =
        reading.members().filter_map(|(_, state)| Some((state.latency_ms?, state))).collect();
    latencies.stable_sort_by(|one, other| one.0.total_cmp(&other.0));
    let [.., (next, _), (slowest, state)] = latencies[..] else { return None };
    (slowest >= SLOW_RESPONSE_MS && slowest >= 10.0 * next).then(|| {
        let text = format!(
            "{} took {} to respond, and the other members at most {}.",
            name(state),
            format_milliseconds(slowest),
            format_milliseconds(next)
        );
        notice(Code::MemberSlow, text, etcdops("diagnose"))
    })
}

/// The elections and restarts between two checks.
fn changes(reading: &Reading<'_>, before: &Checkpoint, now: &Checkpoint) -> (Vec<Problem>, Vec<Note>) {
    let seconds = now.at.duration_since(before.at).as_secs().max(1);
    let since = format!("since the last check, {} ago", format_seconds(seconds));
    let hours = seconds.unsigned_abs().div_ceil(3600);
    let hint = Hint::from(if hours > 1 {
        etcdops("diagnose").arg("--since").arg(format!("{hours}h"))
    } else {
        etcdops("diagnose")
    });

    let mut problems = Vec::new();
    let mut restarted = Vec::new();
    for (id, state) in reading.members() {
        let (Some(old), Some(new)) = (before.processes.get(&id), now.processes.get(&id)) else { continue };
        // A start by hand resets systemd's counter.
        let crashes = old.restarts.zip(new.restarts).map_or(0, |(old, new)| new.checked_sub(old).unwrap_or(new));
        if crashes > 0 {
            let text = format!(
                "{} crashed or was killed, and restarted {} {since}.",
                name(state),
                format_count(crashes, "time", "times")
            );
            problems.push(notice(Code::MemberRestarted, text, hint.clone()));
        } else if old.started.zip(new.started).is_some_and(|(old, new)| !is_same_start(old, new)) {
            restarted.push(name(state));
        }
    }

    let elections = now.term.zip(before.term).map_or(0, |(now, before)| now.saturating_sub(before));
    let held = format!("The cluster held {} {since}.", format_count(elections, "election", "elections"));
    if elections >= MANY_ELECTIONS.max(hours) {
        let is_off_by_default = |state: &MemberState| {
            state.version.is_some_and(|version| version.has_pre_vote() && !version.enables_pre_vote())
        };
        let lacks_pre_vote = |state: &MemberState| {
            is_off_by_default(state)
                && reading.service(state).is_none_or(|service| service.setting("pre-vote").is_none())
        };
        let advice = if reading.members().any(|(_, state)| lacks_pre_vote(state)) {
            Hint::text("On etcd 3.4, enable pre-vote, so that a member with a bad link forces no elections.")
        } else {
            Hint::default()
        };
        problems.push(notice(Code::FrequentElections, held.clone(), hint.clone().line(advice)));
    }

    let text = match (restarted.is_empty(), elections) {
        (false, _) => Some(format!("{} restarted {since}.", and_list(&restarted))),
        (true, 1..) if problems.is_empty() => Some(held),
        _ => None,
    };
    (problems, text.map(|text| Note { text, hint }).into_iter().collect())
}

#[cfg(test)]
mod tests;
