//! The figures that follow from the samples of one member. `None` means not measured.

use super::samples::{MemberSamples, Outcome, Probe};
use crate::base::sort::StableSort;
use crate::cluster::member::Id;
use crate::cluster::metrics::{Metrics, OpenFiles, START_TIME, Timings, WAL_FSYNC, is_same_start};

pub const COMMIT: &str = "etcd_disk_backend_commit_duration_seconds";
pub const CLIENT_IN: &str = "etcd_network_client_grpc_received_bytes_total";
pub const CLIENT_OUT: &str = "etcd_network_client_grpc_sent_bytes_total";

/// A request has stalled if it took this much longer than the fastest one.
const STALL_MS: f64 = 200.0;

/// The durations of a series of probes, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Latency {
    pub fastest: f64,
    pub lower_quartile: f64,
    pub median: f64,
    pub slowest: f64,
    /// The number of requests that stalled, and the time that they lost.
    pub stalls: usize,
    pub stalled_ms: f64,
}

impl Latency {
    pub fn of(probes: &[Probe]) -> Option<Self> {
        let counted = probes.iter().filter(|probe| probe.outcome != Outcome::Failed);
        let mut all: Vec<f64> = counted.map(|probe| probe.ms).collect();
        all.stable_sort_by(f64::total_cmp);
        let first = *all.first()?;
        let slowest = *all.last()?;
        // The fastest response stands for the distance from this machine. A timeout does not.
        let fastest = if has_responded(probes) { first } else { 0.0 };
        let stalls: Vec<f64> = all.iter().map(|ms| ms - fastest).filter(|lost| *lost >= STALL_MS).collect();
        Some(Self {
            fastest,
            lower_quartile: all[(all.len() - 1) / 4],
            median: all[(all.len() - 1) / 2],
            slowest,
            stalls: stalls.len(),
            stalled_ms: stalls.iter().sum(),
        })
    }
}

pub fn has_responded(probes: &[Probe]) -> bool {
    probes.iter().any(|probe| probe.outcome == Outcome::Responded)
}

impl MemberSamples {
    /// The metrics at both ends of the window, and the seconds between them. A restart in between resets all counters.
    fn pair(&self) -> Option<(&Metrics, &Metrics, f64)> {
        let before = self.before.as_ref()?;
        let after = self.after.as_ref()?;
        (!self.has_restarted() && after.at > before.at).then_some((
            &before.metrics,
            &after.metrics,
            after.at - before.at,
        ))
    }

    pub fn has_restarted(&self) -> bool {
        let mut starts = self.scrapes().filter_map(|metrics| metrics.value(START_TIME));
        starts.next().zip(starts.next()).is_some_and(|(one, other)| !is_same_start(one, other))
    }

    /// The readings of the metrics that succeeded, in their order.
    pub fn scrapes(&self) -> impl DoubleEndedIterator<Item = &Metrics> {
        self.before.iter().chain(&self.after).map(|scrape| &scrape.metrics)
    }

    pub fn latest(&self) -> Option<&Metrics> {
        self.scrapes().next_back()
    }

    /// The growth of a counter during the window.
    pub fn growth(&self, series: &str) -> Option<f64> {
        let (before, after, _) = self.pair()?;
        Some((after.value(series)? - before.value(series)?).max(0.0))
    }

    /// The same in each second.
    pub fn rate(&self, series: &str) -> Option<f64> {
        Some(self.growth(series)? / self.pair()?.2)
    }

    /// The gRPC calls in each second. `label` selects methods, and is empty for all.
    pub fn call_rate(&self, label: &str) -> Option<f64> {
        let (before, after, seconds) = self.pair()?;
        let started = |metrics: &Metrics| metrics.total("grpc_server_started_total", label);
        Some((started(after) - started(before)).max(0.0) / seconds)
    }

    /// The lower and the higher value of a gauge at the two ends of the window.
    pub fn range(&self, series: &str) -> Option<(f64, f64)> {
        let (before, after, _) = self.pair()?;
        let before = before.value(series)?;
        let after = after.value(series)?;
        Some((before.min(after), before.max(after)))
    }

    /// The events of a histogram during the window.
    pub fn timings(&self, name: &str, labels: &str) -> Option<Timings> {
        let (before, after, _) = self.pair()?;
        after.timings(name, labels)?.since(before.timings(name, labels)?)
    }

    pub fn mean_ms(&self, name: &str) -> Option<f64> {
        self.timings(name, "")?.mean_ms()
    }

    /// The mean since the start of the process, for a window without writes.
    pub fn lifetime_fsync_ms(&self) -> Option<f64> {
        self.latest()?.timings(WAL_FSYNC, "")?.mean_ms()
    }

    /// The round-trip time that etcd measured during the window. It measures twice in 30 seconds, and smooths the result.
    pub fn probed_rtt_ms(&self, peer: Id) -> Option<f64> {
        self.timings("etcd_network_peer_round_trip_time_seconds", &format!("{{To=\"{peer}\"}}"))?.mean_ms()
    }

    /// The round-trip time to the nearest of these peers, from the best source that has one.
    pub fn peer_rtt_ms(&self, peers: &[Id]) -> Option<f64> {
        let connections = self.on_host.iter().flat_map(|host| &host.peers);
        let lifetime = |peer: &Id| {
            let labels = format!("{{To=\"{peer}\"}}");
            self.latest()?.timings("etcd_network_peer_round_trip_time_seconds", &labels)?.mean_ms()
        };
        let by_etcd = || peers.iter().filter_map(|peer| self.probed_rtt_ms(*peer).or_else(|| lifetime(peer)));
        connections.filter_map(|traffic| traffic.rtt_ms).reduce(f64::min).or_else(|| by_etcd().reduce(f64::min))
    }

    /// A member without free descriptors serves no metrics, so the host is asked first.
    pub fn open_files(&self) -> Option<OpenFiles> {
        self.on_host.as_ref().and_then(|host| host.open_files).or_else(|| self.latest()?.open_files())
    }

    /// Whether anything but the log was sampled.
    pub fn was_measured(&self) -> bool {
        self.latest().is_some() || self.on_host.is_some() || self.responds()
    }

    /// Whether the client port responded to any probe.
    pub fn responds(&self) -> bool {
        has_responded(&self.pings) || has_responded(&self.statuses)
    }
}
