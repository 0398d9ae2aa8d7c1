//! Disks that are slow or hang. Means count, not percentiles: the buckets are coarse, and sound disks have outliers.

use super::{Case, Cause, Finding, percent};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::size::format_bytes;
use crate::cluster::metrics::{Timings, WAL_FSYNC, format_milliseconds, to_integer};
use crate::procedures::diagnosis::figures::{COMMIT, Latency, has_responded};
use crate::procedures::diagnosis::samples::{MemberSamples, Outcome, Probe};

/// From this mean on, a disk is slow if another member's is `WORSE` times as fast.
const SLOW_MS: f64 = 150.0;
const WORSE: f64 = 4.0;

/// From this mean on, a disk is slow without any comparison.
const VERY_SLOW_MS: f64 = 250.0;

/// The bucket that holds the fsyncs of a sound disk.
const QUICK_FSYNCS: &str = "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"0.032\"}";

/// Most fsyncs are slow although the process runs. That rules out the CPU, whose shortage also prolongs an fsync.
pub(super) fn steadily_slow(case: &Case<'_>, index: usize) -> Option<Finding> {
    let member = case.member(index);
    let fsyncs = member.timings(WAL_FSYNC, "")?;
    let own = fsyncs.mean_ms()?;
    let pings = Latency::of(&member.pings)?;
    let is_steady = member.growth(QUICK_FSYNCS)? <= fsyncs.count / 2.0 && own >= 3.0 * (pings.median - pings.fastest);
    let elsewhere = case.best_other(index, |other| other.mean_ms(WAL_FSYNC))?;
    let is_slow = is_enough(fsyncs) && own >= SLOW_MS && own >= WORSE * elsewhere
        || fsyncs.count >= 10.0 && own >= 40.0 && own >= 15.0 * elsewhere;
    let is_open = !case.has(index, &[Cause::CpuStarved, Cause::Paused, Cause::Maintenance]);
    (is_open && is_steady && is_slow).then(|| slow(case, index, compared("A WAL fsync", own, elsewhere)))
}

/// Some writes take long, or took long before a window without writes.
pub(super) fn stalling(case: &Case<'_>, index: usize) -> Option<Finding> {
    let member = case.member(index);
    if case.is_explained(index) {
        return None;
    }
    let check = |what: &str, floor: f64, timings: &dyn Fn(&MemberSamples) -> Option<Timings>| {
        let own = timings(member).filter(|timings| is_enough(*timings))?.mean_ms()?;
        let elsewhere = case.best_other(index, |other| timings(other)?.mean_ms())?;
        (own >= floor && own >= WORSE * elsewhere).then(|| compared(what, own, elsewhere))
    };
    let idle = || member.mean_ms(WAL_FSYNC).is_none();
    let lifetime = |member: &MemberSamples| member.latest()?.timings(WAL_FSYNC, "");
    let evidence = check("A WAL fsync", SLOW_MS, &|member| member.timings(WAL_FSYNC, ""))
        .or_else(|| check("A database commit", VERY_SLOW_MS, &|member| member.timings(COMMIT, "")))
        .or_else(|| check("Since etcd started, a WAL fsync", SLOW_MS, &lifetime).filter(|_| idle()))?;
    Some(slow(case, index, evidence))
}

/// All disks are slow, or the only one that was measured.
pub(super) fn all_slow(case: &Case<'_>) -> Option<Finding> {
    if case.has_any(&[Cause::HeavyClient, Cause::Maintenance]) {
        return None;
    }

    let fsyncs = |index: usize| {
        let member = case.member(index);
        member
            .timings(WAL_FSYNC, "")
            .filter(|fsyncs| fsyncs.count >= 1.0)
            .or_else(|| member.latest()?.timings(WAL_FSYNC, ""))
    };
    let members: Vec<usize> =
        case.all().filter(|index| !case.is_explained(*index) && fsyncs(*index).is_some()).collect();

    let slow_mean = |index: &usize| {
        let delay = Latency::of(&case.member(*index).pings).map_or(0.0, |pings| pings.median - pings.fastest);
        let mean = fsyncs(*index).filter(|fsyncs| is_enough(*fsyncs))?.mean_ms();
        mean.filter(|mean| *mean >= VERY_SLOW_MS && *mean >= 3.0 * delay)
    };
    let fastest = members.iter().map(slow_mean).collect::<Option<Vec<f64>>>()?.into_iter().reduce(f64::min)?;

    if let [only] = members[..] {
        return Some(slow(case, only, format!("A WAL fsync takes {} on average.", format_milliseconds(fastest))));
    }
    let names: Vec<&str> = members.iter().map(|index| case.name(*index)).collect();
    Some(Finding {
        cause: Cause::DiskSlow,
        summary: format!("Writes are slow because the disks of {} are slow.", and_list(&names)),
        evidence: std::iter::once(format!("A WAL fsync takes {} or more on average.", format_milliseconds(fastest)))
            .chain(members.iter().flat_map(|index| other_writers(case.member(*index))))
            .collect(),
        advice: Hint::text(
            "Check the storage that the members share, and its IOPS limit. Moving leadership does not help.",
        ),
        members,
    })
}

/// A disk that hangs shows in no histogram: the count of fsyncs stands still, and the raft loop with it.
pub(super) fn hung(case: &Case<'_>, index: usize) -> Option<Finding> {
    let member = case.member(index);
    if case.is_explained(index) || !has_responded(&member.pings) {
        return None;
    }

    let ends_stuck = |probes: &[Probe]| probes.last().is_some_and(|probe| probe.outcome == Outcome::TimedOut);
    let is_stuck = |probes: &[Probe]| ends_stuck(probes) && !has_responded(probes);
    let blocked = member.on_host.as_ref().map(|host| host.blocked).filter(|share| *share >= 0.8);
    // A member that is cut off notices within seconds that it has no leader. A blocked one does not.
    let keeps_leader = member.range("etcd_server_has_leader").is_some_and(|(least, _)| least > 0.0);
    let is_hung = match member.timings(WAL_FSYNC, "") {
        Some(fsyncs) if fsyncs.count >= 1.0 => false,
        Some(_) => blocked.is_some() || keeps_leader && is_stuck(&member.reads) && has_work(case, index),
        // A blocked database also blocks the metrics.
        None => blocked.is_some() && ends_stuck(&member.reads) || is_stuck(&member.statuses) && member.after.is_none(),
    };
    if !is_hung {
        return None;
    }

    let name = &member.name;
    let stop = match &member.host {
        Some(host) => Hint::when("If the disk does not recover, stop the member", etcdops("stop").arg(host)),
        None => Hint::text("If the disk does not recover, stop the member."),
    };
    let finding = Finding::new(Cause::DiskHung, index, format!("{name} serves no requests because its disk hangs."))
        .shown_by([format!("The process runs, but {name} was not seen to complete a WAL fsync.")])
        .shown_by(blocked.map(|share| format!("A thread of etcd waited for I/O for {} of the time.", percent(share))))
        .advise(format!(
            "Check the kernel log of {name} for I/O errors, and whether a snapshot has frozen the file system."
        ));
    Some(finding.advise(stop))
}

/// Whether the member should have written: another one did, a write waits, or no member serves reads and all keep their leader.
fn has_work(case: &Case<'_>, index: usize) -> bool {
    let member = case.member(index);
    let others_wrote = case.all().any(|other| case.member(other).mean_ms(WAL_FSYNC).is_some());
    let waits = member.range("etcd_server_proposals_pending").is_some_and(|(_, most)| most > 0.0);
    others_wrote
        || waits
        || member.latest().and_then(|metrics| metrics.value("etcd_server_is_leader")) > Some(0.0)
        || case.all().all(|other| !has_responded(&case.member(other).reads))
}

/// One outlier proves nothing, unless it is very long.
fn is_enough(timings: Timings) -> bool {
    timings.count >= 3.0 || timings.sum >= 2.0
}

fn compared(what: &str, own: f64, elsewhere: f64) -> String {
    format!(
        "{what} takes {} on average, and {} on the fastest member.",
        format_milliseconds(own),
        format_milliseconds(elsewhere)
    )
}

fn slow(case: &Case<'_>, index: usize, evidence: String) -> Finding {
    let member = case.member(index);
    let writers = other_writers(member);
    let advice = if writers.is_empty() {
        format!("Check the disk of {} for errors and IOPS limits, or move etcd to a faster disk.", member.name)
    } else {
        format!("Stop the other writers on {}, or give etcd a disk of its own.", member.name)
    };
    let summary = case.because(index, "the disk of ", "is slow");
    Finding::new(Cause::DiskSlow, index, summary).shown_by([evidence]).shown_by(writers).advise(advice)
}

fn other_writers(member: &MemberSamples) -> Vec<String> {
    let Some(host) = &member.on_host else { return Vec::new() };
    let described = host.writers.iter().map(|writer| {
        let name = &member.name;
        let rate = format_bytes(to_integer(writer.bytes / host.seconds));
        format!("Another process writes to the disk of {name}: {} (pid {}, {rate}/s).", writer.name, writer.pid)
    });
    described.collect()
}
