//! Clients that ask too much of a member: bytes, calls, watches or connections.

use std::collections::BTreeMap;

use super::{Case, Cause, Finding};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::{format_count, format_thousands};
use crate::base::size::format_bytes;
use crate::cluster::metrics::{START_TIME, to_integer};
use crate::op::host::sample::Traffic;
use crate::procedures::diagnosis::events::Kind;
use crate::procedures::diagnosis::figures::{CLIENT_IN, CLIENT_OUT, COMMIT, Latency};
use crate::procedures::diagnosis::samples::MemberSamples;

const MIB: f64 = 1_048_576.0;

/// A watcher that has just started is behind for a moment, so a few slow ones are normal.
const FEWEST_SLOW_WATCHERS: f64 = 3.0;

/// Logged requests count if they are at most this much older than the window.
const RECENT: jiff::SignedDuration = jiff::SignedDuration::from_secs(60);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Load {
    Reads,
    Writes,
    Logins,
    Calls,
}

impl Load {
    /// The rate in each second below which this load is never a cause.
    fn floor(self) -> f64 {
        match self {
            Self::Reads => 4.0 * MIB,
            Self::Writes => MIB,
            Self::Logins => 5.0,
            Self::Calls => 500.0,
        }
    }

    /// The rate during the window, and the total before it.
    fn measure(self, member: &MemberSamples) -> Option<(f64, f64)> {
        let before = &member.before.as_ref()?.metrics;
        let data = |series: &str| member.rate(series).zip(before.value(series));
        let calls = |label: &str| Some((member.call_rate(label)?, before.total("grpc_server_started_total", label)));
        match self {
            Self::Reads => data(CLIENT_OUT),
            Self::Writes => data(CLIENT_IN),
            Self::Logins => calls("grpc_method=\"Authenticate\""),
            Self::Calls => calls(""),
        }
    }

    /// The bytes of this load in the traffic with one address.
    fn bytes_in(self, traffic: &Traffic) -> f64 {
        if self == Self::Reads { traffic.sent_bytes } else { traffic.received_bytes }
    }
}

pub(super) fn heavy(case: &Case<'_>, index: usize) -> Option<Finding> {
    let member = case.member(index);
    let loads = [Load::Reads, Load::Writes, Load::Logins, Load::Calls];
    // A snapshot counts as bytes sent to a client.
    let mut loads = loads.into_iter().filter(|load| *load != Load::Reads || !case.has(index, &[Cause::Maintenance]));
    let (load, rate) = loads.find_map(|load| Some((load, unusual_rate(case, index, load)?)))?;

    let logged = if load == Load::Reads { largest_read(case, member) } else { None };
    let (logged_prefix, logged_client) = logged.unzip();
    let address = busiest_address(member, load).or(logged_client.flatten());
    let prefix = if load == Load::Writes { case.samples.written_prefix.as_deref() } else { logged_prefix };

    let client = address.map_or_else(|| "a client".to_owned(), |address| format!("the client at {address}"));
    let under = match prefix {
        Some("") | None => String::new(),
        Some(prefix) => format!(" under {prefix}"),
    };
    let does = match load {
        Load::Reads => format!("reads {}/s{under}", format_bytes(to_integer(rate))),
        Load::Writes => format!("writes {}/s{under}", format_bytes(to_integer(rate))),
        Load::Logins => format!("logs in {rate:.0} times a second"),
        Load::Calls => format!("sends {} requests a second", format_thousands(to_integer(rate))),
    };

    let mut finding =
        Finding::new(Cause::HeavyClient, index, format!("{} is overloaded because {client} {does}.", member.name));
    if prefix.is_some_and(|prefix| prefix.starts_with("/registry/")) {
        finding.evidence.push("The client is a Kubernetes API server. Its audit log names the caller.".to_owned());
    }
    if address.is_none() {
        finding.evidence.push("The address of the client is unknown.".to_owned());
    }

    let unknown = |reason: &str| prefix.is_none().then(|| format!("The key prefix is unknown. {reason}"));
    Some(match load {
        Load::Reads => finding
            .shown_by(unknown("It is read from the log, which has only requests that take over 100 ms."))
            .advise("Stop the client, or make it read in pages and watch for changes."),
        Load::Writes => finding
            .shown_by(unknown("Finding it needs permission to read all keys."))
            .advise("Stop the client, or make it write less.")
            .advise(Hint::when("Check which prefixes use the most space", etcdops("top"))),
        Load::Logins => finding.advise("Make the client reuse its token. Each login computes a password hash."),
        Load::Calls => finding.advise("Stop the client, or limit its request rate."),
    })
}

/// The rate of a load that is far above that of another member or the member's own average, and is either felt or extreme.
fn unusual_rate(case: &Case<'_>, index: usize, load: Load) -> Option<f64> {
    let member = case.member(index);
    let (rate, total) = load.measure(member)?;
    let started = member.latest()?.value(START_TIME);
    let age = started.map(|started| case.samples.began.as_duration().as_secs_f64() - started);
    let average = age.filter(|age| *age > 0.0).map(|age| total / age);
    let elsewhere = case.best_other(index, |other| Some(load.measure(other)?.0));
    let is_unusual = average.into_iter().chain(elsewhere).any(|usual| rate >= 4.0 * usual);
    let is_felt = member.growth("etcd_server_slow_apply_total").is_some_and(|slow| slow > 0.0)
        || member.mean_ms(COMMIT).is_some_and(|ms| ms >= 25.0)
        || Latency::of(&member.reads).is_some_and(|reads| reads.median - reads.fastest >= 15.0);
    let is_extreme = rate >= 4.0 * load.floor();
    (rate >= load.floor() && (is_unusual && (is_felt || is_extreme) || is_felt && is_extreme)).then_some(rate)
}

/// The address with most of the bytes. Short connections are seen only in part, and the probes of etcdops are traffic too.
fn busiest_address(member: &MemberSamples, load: Load) -> Option<&str> {
    let clients = member.on_host.iter().flat_map(|host| &host.clients);
    let busiest = clients.max_by(|one, other| load.bytes_in(one).total_cmp(&load.bytes_in(other)))?;
    let total = member.growth(if load == Load::Reads { CLIENT_OUT } else { CLIENT_IN })?;
    (load.bytes_in(busiest) >= total / 20.0).then_some(busiest.remote.as_str())
}

/// The prefix with the most bytes in the slow reads of the log, and a client that read it.
fn largest_read<'a>(case: &Case<'_>, member: &'a MemberSamples) -> Option<(&'a str, Option<&'a str>)> {
    let mut totals: BTreeMap<&str, (u64, Option<&str>)> = BTreeMap::new();
    for event in member.events.iter().flatten().filter(|event| case.samples.began.duration_since(event.at) <= RECENT) {
        if let Kind::LargeRead { prefix, bytes, client } = &event.kind {
            let total = totals.entry(prefix).or_default();
            *total = (total.0.saturating_add(*bytes), client.as_deref().or(total.1));
        }
    }
    totals.into_iter().max_by_key(|(_, (bytes, _))| *bytes).map(|(prefix, (_, client))| (prefix, client))
}

pub(super) fn slow_watchers(case: &Case<'_>, index: usize) -> Option<Finding> {
    let member = case.member(index);
    let (least, most) = member.range("etcd_debugging_mvcc_slow_watcher_total")?;
    if least < FEWEST_SLOW_WATCHERS {
        return None;
    }
    let summary = format!(
        "Watch events are late on {} because {} watchers do not keep up.",
        member.name,
        format_thousands(to_integer(most))
    );
    let all = member.range("etcd_debugging_mvcc_watcher_total");
    let finding = Finding::new(Cause::SlowWatchers, index, summary)
        .shown_by(all.map(|(_, all)| {
            format!(
                "{} has {} watchers. etcd does not report their clients.",
                member.name,
                format_thousands(to_integer(all))
            )
        }))
        .shown_by(most_connections(member));
    Some(finding.advise("Restart the client that has stopped reading its watches, or narrow the keys that it watches."))
}

pub(super) fn file_descriptors(case: &Case<'_>, index: usize) -> Option<Finding> {
    let member = case.member(index);
    let files = member.open_files().filter(|files| files.is_near_limit())?;
    let effect = if member.after.is_some() { "will soon refuse clients" } else { "accepts no more clients" };
    let name = &member.name;
    let open = format_thousands(files.open);
    let limit = format_thousands(files.limit);
    let summary = format!("{name} {effect} because it has {open} of {limit} file descriptors open.");
    let higher = files.limit.saturating_mul(2).max(65_536);
    let raise = format!("Raise the limit, with LimitNOFILE={higher} in a systemd unit, and restart the member");
    let restart = match &member.host {
        Some(host) => Hint::when(raise, etcdops("restart").arg(host)),
        None => Hint::text(format!("{raise}.")),
    };
    let finding = Finding::new(Cause::FileDescriptors, index, summary).shown_by(most_connections(member));
    Some(finding.advise("Restart the client that holds the connections, so that it closes them.").advise(restart))
}

fn most_connections(member: &MemberSamples) -> Option<String> {
    let clients = member.on_host.iter().flat_map(|host| &host.clients);
    let most = clients.max_by_key(|traffic| traffic.connections).filter(|traffic| traffic.connections >= 20)?;
    Some(format!(
        "The client at {} has {} open.",
        most.remote,
        format_count(most.connections, "connection", "connections")
    ))
}
