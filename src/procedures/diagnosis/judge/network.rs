//! Links between members that are slow, lossy or down.

use super::{Case, Cause, Finding, percent};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::metrics::format_milliseconds;
use crate::op::host::sample::Traffic;
use crate::procedures::diagnosis::figures::{Latency, has_responded};
use crate::procedures::diagnosis::samples::{MemberSamples, Outcome};

/// A link is slow from this round-trip time on, which is etcd's default heartbeat interval.
const SLOW_MS: f64 = 100.0;

/// The same for etcd's own measurement, which a shortage of CPU raises too.
const PROBED_SLOW_MS: f64 = 150.0;

/// A link is lossy from this share and this number of retransmitted segments on.
const LOSSY_SHARE: f64 = 0.03;
const FEWEST_RETRANSMITTED: f64 = 8.0;

/// The link between two members, with the figure that shows its fault.
struct Link {
    ends: [usize; 2],
    figure: f64,
}

pub(super) fn lossy(case: &Case<'_>) -> Vec<Finding> {
    let loss = |from: usize, to: usize, fewest: f64| {
        let lossy = traffic(case, from, to).filter(|traffic| traffic.retransmitted >= fewest);
        let shares = lossy.map(|traffic| traffic.retransmitted / traffic.segments.max(traffic.retransmitted));
        // A link that carries nothing is down, and so is one to a host that is off.
        let is_up = traffic(case, from, to).any(|traffic| traffic.sent_bytes > 0.0);
        shares.filter(|share| is_up && *share >= LOSSY_SHARE).reduce(f64::max)
    };
    let evidence = |share: f64| format!("Up to {} of the TCP segments had to be sent again.", percent(share));
    let mut found = links(case, |from, to| loss(from, to, FEWEST_RETRANSMITTED));
    // Followers send each other too little to prove a loss, but enough to show which end of a lossy link is at fault.
    let suspects = links(case, |from, to| loss(from, to, 1.0));
    if found.len() == 1 && case.all().any(|index| suspects.iter().all(|link| link.ends.contains(&index))) {
        found = suspects;
    }
    blame(case, &found, Cause::LinkLossy, "loses packets", evidence)
}

/// Links with a long round-trip time.
pub(super) fn distant(case: &Case<'_>) -> Vec<Finding> {
    let rtt = |from: usize, to: usize| {
        let by_kernel = traffic(case, from, to).filter_map(|traffic| traffic.rtt_ms).reduce(f64::min);
        let by_etcd = || case.member(from).probed_rtt_ms(case.member(to).id?);
        // The smoothed figure of etcd lags in both directions, so reads must confirm it.
        let is_felt = [from, to]
            .iter()
            .any(|end| Latency::of(&case.member(*end).reads).is_some_and(|reads| reads.lower_quartile >= SLOW_MS));
        let by_etcd = by_etcd().filter(|ms| is_felt && *ms >= PROBED_SLOW_MS.max(4.0 * jitter(case)));
        let is_open = !case.is_explained(from) && !case.is_explained(to);
        by_kernel.filter(|ms| *ms >= SLOW_MS).or(by_etcd).filter(|_| is_open)
    };
    let evidence = |ms: f64| format!("A round trip between members takes up to {}.", format_milliseconds(ms));
    blame(case, &links(case, rtt), Cause::LinkSlow, "is slow", evidence)
}

/// Members that both run, and have had no connection to each other throughout the window.
pub(super) fn disconnected(case: &Case<'_>) -> Vec<Finding> {
    let down = |from: usize, to: usize| {
        let own = case.member(from);
        let other = case.member(to);
        let series = format!("etcd_network_active_peers{{Local=\"{}\",Remote=\"{}\"}}", own.id?, other.id?);
        let is_open =
            !case.is_explained(from) && !case.is_explained(to) && other.range("etcd_server_has_leader").is_some();
        own.range(&series).map(|(_, most)| most).filter(|most| is_open && *most < 1.0)
    };
    blame(case, &links(case, down), Cause::LinkDown, "is down", |_| "etcd reports the peer as inactive.".to_owned())
}

/// A member that runs without a leader while another one serves reads.
pub(super) fn isolated(case: &Case<'_>, index: usize) -> Option<Finding> {
    let member = case.member(index);
    let has_leader = member.after.as_ref()?.metrics.value("etcd_server_has_leader")? > 0.0;
    let others_serve = case.all().any(|other| has_responded(&case.member(other).reads));
    (!has_leader && others_serve && !has_responded(&member.reads) && !case.is_explained(index)).then(|| {
        let summary = format!("{} serves no requests because it is cut off from the leader.", member.name);
        let evidence = "The process runs and knows no leader, while other members serve reads.".to_owned();
        Finding::new(Cause::LinkDown, index, summary).shown_by([evidence]).advise(test_links())
    })
}

/// Reads wait for the quorum, and no disk, CPU or client explains that. This also finds delays that TCP does not see, as in a proxy.
pub(super) fn slow_reads(case: &Case<'_>) -> Vec<Finding> {
    let Some(leader) = case.leader() else { return Vec::new() };
    if case.is_explained(leader)
        || case.has_any(&[Cause::HeavyClient, Cause::Maintenance])
        || case.samples.new_terms > 0
    {
        return Vec::new();
    }
    let open = || case.all().filter(|index| !case.is_explained(*index));
    let slow: Vec<(usize, String)> = open().filter_map(|index| Some((index, quorum_delay(case, index)?))).collect();
    let followers = open().filter(|index| *index != leader && has_responded(&case.member(*index).reads)).count();
    let is_leader = slow.iter().any(|(index, _)| *index == leader) || followers >= 2 && slow.len() == followers;
    let finding = |index: usize, evidence: &String| {
        let summary = case.because(index, "the network link of ", "is slow or loses packets");
        Finding::new(Cause::LinkSlow, index, summary).shown_by([evidence.clone()]).advise(check_path(case.name(index)))
    };
    match slow.first() {
        // The leader also waits if a majority of its followers has a fault.
        Some(_) if is_leader && open().count() * 2 <= case.all().len() => Vec::new(),
        Some((_, evidence)) if is_leader => vec![finding(leader, evidence)],
        _ => slow.iter().map(|(index, evidence)| finding(*index, evidence)).collect(),
    }
}

/// The evidence that linearizable reads take much longer than requests that the member serves locally.
fn quorum_delay(case: &Case<'_>, index: usize) -> Option<String> {
    let member = case.member(index);
    let reads = Latency::of(&member.reads).filter(|_| has_responded(&member.reads) && case.all().len() > 1)?;
    let statuses = Latency::of(&member.statuses)?;
    let is_delayed = reads.lower_quartile - statuses.median >= SLOW_MS.max(4.0 * jitter(case));
    // Lost packets delay only some reads. On a busy machine, other requests stall too.
    let stalled = |member: &MemberSamples| {
        [&member.pings, &member.statuses].map(|probes| Latency::of(probes).map_or(0.0, |all| all.stalled_ms))
    };
    let locally = case.all().flat_map(|other| stalled(case.member(other))).fold(0.0, f64::max);
    let is_erratic = reads.stalls >= 3
        && reads.stalled_ms >= (300.0 * case.samples.seconds).max(10.0 * locally)
        && jitter(case) < 20.0;
    (is_delayed || is_erratic).then(|| {
        let took = if is_delayed {
            format_milliseconds(reads.median)
        } else {
            format!("up to {}", format_milliseconds(reads.slowest))
        };
        format!(
            "Linearizable reads on {} take {took}, and local requests {}.",
            member.name,
            format_milliseconds(statuses.median)
        )
    })
}

/// The usual delay of a ping on the busiest member without a finding, in milliseconds.
fn jitter(case: &Case<'_>) -> f64 {
    let open = case.all().filter(|index| !case.is_explained(*index) && has_responded(&case.member(*index).pings));
    let all = open.filter_map(|index| Latency::of(&case.member(index).pings));
    all.map(|pings| pings.median - pings.fastest).fold(0.0, f64::max)
}

/// No member served a read, and nothing says why.
pub(super) fn no_quorum(case: &Case<'_>) -> Option<Finding> {
    let reads = || case.samples.members.iter().flat_map(|member| &member.reads).map(|probe| probe.outcome);
    let is_down =
        reads().any(|outcome| outcome == Outcome::TimedOut) && reads().all(|outcome| outcome != Outcome::Responded);
    (is_down && case.findings.is_empty()).then(|| Finding {
        cause: Cause::Unknown,
        members: case.all().collect(),
        summary: "No member serves linearizable reads, and the cause is unknown.".to_owned(),
        evidence: vec!["The processes run, so the links between them may be down.".to_owned()],
        advice: test_links(),
    })
}

/// The connections of one member to an address that only the other member uses.
fn traffic<'a>(case: &Case<'a>, from: usize, to: usize) -> impl Iterator<Item = &'a Traffic> + use<'a> {
    let members = &case.samples.members;
    let peers = move |index: usize| members[index].on_host.iter().flat_map(|host| &host.peers);
    let uses = move |index: usize, address: &str| peers(index).any(|traffic| traffic.local == address);
    peers(from).filter(move |traffic| (0..members.len()).all(|index| uses(index, &traffic.remote) == (index == to)))
}

/// The links for which `fault` returns a figure in either direction.
fn links(case: &Case<'_>, fault: impl Fn(usize, usize) -> Option<f64>) -> Vec<Link> {
    let pairs = case.all().flat_map(|one| (one + 1..case.all().end).map(move |other| (one, other)));
    let found = pairs.filter_map(|(one, other)| {
        let figure = fault(one, other).into_iter().chain(fault(other, one)).reduce(f64::max)?;
        Some(Link { ends: [one, other], figure })
    });
    found.collect()
}

/// Names the member that several faulty links have in common, or else the ends of each link.
fn blame(
    case: &Case<'_>,
    links: &[Link],
    fault: Cause,
    predicate: &str,
    evidence: impl Fn(f64) -> String,
) -> Vec<Finding> {
    let advice = |place: &str| if fault == Cause::LinkDown { test_links() } else { check_path(place) };

    let common = case.all().find(|index| links.len() >= 2 && links.iter().all(|link| link.ends.contains(index)));
    if let Some(index) = common {
        let worst = links.iter().map(|link| link.figure).fold(0.0, f64::max);
        let summary = case.because(index, "the network link of ", predicate);
        return vec![Finding::new(fault, index, summary).shown_by([evidence(worst)]).advise(advice(case.name(index)))];
    }

    let pair = |link: &Link| {
        let ends = link.ends.map(|end| case.name(end)).join(" and ");
        let summary = format!("The network link between {ends} {predicate}.");
        Finding {
            cause: fault,
            members: link.ends.to_vec(),
            summary,
            evidence: vec![evidence(link.figure)],
            advice: advice(&ends),
        }
    };
    links.iter().map(pair).collect()
}

fn check_path(place: &str) -> Hint {
    Hint::text(format!("Check the network interface, cable and route of {place} for errors and congestion."))
}

fn test_links() -> Hint {
    Hint::when("Test the peer connections", etcdops("health"))
}
