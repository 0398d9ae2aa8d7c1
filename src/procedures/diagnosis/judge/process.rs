//! A process that does not get to run.

use super::{Case, Cause, Finding, percent};
use crate::base::hint::{Hint, etcdops};
use crate::base::sort::StableSort;
use crate::cluster::metrics::format_milliseconds;
use crate::procedures::diagnosis::figures::{Latency, has_responded};
use crate::procedures::diagnosis::samples::{MemberSamples, Outcome};

/// A member stalls if its pings lose this share of the window, and this many times as much as those of the others.
const STALLED_SHARE: f64 = 0.15;
const WORSE: f64 = 5.0;

const RAISE_LIMIT: &str = "Raise or remove the CPU limit of etcd: CPUQuota in a unit, or the limit of its container.";

/// The host shows what keeps etcd from running.
pub(super) fn held_back(case: &Case<'_>, index: usize) -> Option<Finding> {
    let member = case.member(index);
    let name = &member.name;
    let host = member.on_host.as_ref()?;
    let starved = |evidence: String| {
        let summary = case.because(index, "", "is starved of CPU");
        Finding::new(Cause::CpuStarved, index, summary).shown_by([evidence]).shown_by(stalls(case, index))
    };

    if host.stopped >= 0.1 {
        let summary = case.because(index, "the etcd process of ", "is paused");
        let evidence = format!("A signal kept the process stopped for {} of the time.", percent(host.stopped));
        let advice = format!("Find what sends SIGSTOP to etcd on {name}, and continue the process with SIGCONT.");
        return Some(Finding::new(Cause::Paused, index, summary).shown_by([evidence]).advise(advice));
    }
    if let Some(share) = host.throttled.filter(|share| *share >= 0.5 || *share >= 0.1 && stalls(case, index).is_some())
    {
        let evidence = format!("A CPU limit throttled etcd in {} of the scheduling periods.", percent(share));
        return Some(starved(evidence).advise(RAISE_LIMIT));
    }

    if case.is_explained(index) || stalls(case, index).is_none() && !is_sluggish(case, index) {
        return None;
    }
    let stolen = |member: &MemberSamples| member.on_host.as_ref()?.stolen;
    if let Some(share) = host.stolen.filter(|share| *share >= 0.2 && stands_out(*share, case.best_other(index, stolen)))
    {
        let evidence = format!("The hypervisor took {} of the host's CPU time.", percent(share));
        return Some(starved(evidence).advise(format!("Give the virtual machine of {name} dedicated CPUs.")));
    }

    let elsewhere = case.best_other(index, |member| member.on_host.as_ref()?.cpu_wait);
    let wait = host.cpu_wait.filter(|wait| *wait >= 0.5 && stands_out(*wait, elsewhere))?;
    let evidence =
        format!("The threads of etcd waited {} for a CPU.", format_milliseconds(wait * host.seconds * 1000.0));
    Some(starved(evidence).advise(format!("Stop or move the processes that use the CPUs of {name}.")))
}

fn stands_out(own: f64, elsewhere: Option<f64>) -> bool {
    elsewhere.is_none_or(|elsewhere| own >= WORSE * elsewhere)
}

/// Whether most pings are slower than the member can be, unlike those of another member.
fn is_sluggish(case: &Case<'_>, index: usize) -> bool {
    let delay = |member: &MemberSamples| Latency::of(&member.pings).map(|pings| pings.median - pings.fastest);
    let elsewhere = case.best_other(index, delay);
    delay(case.member(index)).is_some_and(|own| own >= 50.0 && elsewhere.is_some() && stands_out(own, elsewhere))
}

/// The evidence that the member stalls. Stalls that all members share come from this machine, or from one that they share.
fn stalls(case: &Case<'_>, index: usize) -> Option<String> {
    let member = case.member(index);
    let pings = Latency::of(&member.pings).filter(|_| has_responded(&member.pings))?;
    let others = case.all().filter(|other| *other != index).map(|other| &case.member(other).pings);
    let others = others.filter(|pings| has_responded(pings)).filter_map(|pings| Latency::of(pings));
    let mut lost: Vec<f64> = others.map(|pings| pings.stalled_ms).collect();
    lost.stable_sort_by(f64::total_cmp);
    // The median, because one member may escape the stalls of a busy machine by chance.
    let elsewhere = lost.get(lost.len() / 2).copied();
    let is_long = pings.stalled_ms >= (STALLED_SHARE * case.samples.seconds * 1000.0).max(750.0);
    let is_clear = pings.stalls >= 3 || pings.slowest - pings.fastest >= 1500.0;
    (is_long && is_clear && stands_out(pings.stalled_ms, elsewhere)).then(|| {
        let slowest = format_milliseconds(pings.slowest);
        format!("Requests to {} that need neither disk nor quorum took up to {slowest}.", member.name)
    })
}

/// The process stalls, and its host does not show why.
pub(super) fn stalling(case: &Case<'_>, index: usize) -> Option<Finding> {
    let member = case.member(index);
    if case.is_explained(index) || member.has_restarted() {
        return None;
    }
    let evidence = stalls(case, index)?;
    let caveat =
        member.on_host.is_none().then(|| "Packet loss between here and the member would look the same.".to_owned());
    let summary = case.because(index, "", "is paused or starved of CPU");
    let advice =
        format!("Check {} for CPU limits, swapping, and snapshots or migrations of its virtual machine.", member.name);
    Some(Finding::new(Cause::Paused, index, summary).shown_by([evidence]).shown_by(caveat).advise(advice))
}

/// A member that never responded, or restarted, for a reason that no other rule has found.
pub(super) fn silent(case: &Case<'_>, index: usize) -> Option<Finding> {
    let member = case.member(index);
    let name = &member.name;
    if case.is_explained(index) {
        return None;
    }

    let check = Hint::when("Check the member", etcdops("health"));
    if member.has_restarted() {
        return Some(Finding::new(Cause::Unknown, index, format!("{name} restarted during the sample.")).advise(check));
    }
    if has_responded(&member.pings) {
        return None;
    }
    if let Some(reason) = &member.no_access {
        let summary = format!("This machine cannot connect to {name}: {}.", reason.trim_end_matches('.'));
        return Some(Finding::new(Cause::Unknown, index, summary).advise(check));
    }

    let accepts = member.pings.iter().any(|probe| probe.outcome == Outcome::TimedOut);
    let (state, evidence) = if accepts && (member.peer_port_responds || member.responds()) {
        (
            "serves no new clients",
            "The process runs. It may have run out of file descriptors, or wait for a quorum after its start.",
        )
    } else if member.responds() {
        // The client port serves only gRPC, as with listen-client-http-urls.
        return None;
    } else if accepts {
        ("does not respond", "Its host accepts connections, so the process may be paused or starved of CPU.")
    } else {
        ("is unreachable", "Connections to its client port fail.")
    };
    let summary = format!("{name} {state}, and the cause is unknown.");
    Some(Finding::new(Cause::Unknown, index, summary).shown_by([evidence.to_owned()]).advise(check))
}
