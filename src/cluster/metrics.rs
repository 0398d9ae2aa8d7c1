//! The metrics of one member, read from the Prometheus text format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::member::Id;
use super::version::Version;
use crate::base::sort::CollectMap;

pub const WAL_FSYNC: &str = "etcd_disk_wal_fsync_duration_seconds";
pub const START_TIME: &str = "process_start_time_seconds";

/// etcd keeps this many file descriptors for itself, and accepts clients only up to the rest of its limit.
const RESERVED_FILES: u64 = 150;

/// The values by series, such as `name{label="value"}`. A metric that is absent is unknown.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Metrics(BTreeMap<String, f64>);

/// The total duration in seconds of some events, and their number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Timings {
    pub sum: f64,
    pub count: f64,
}

/// The open file descriptors of a process, and their limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct OpenFiles {
    pub open: u64,
    pub limit: u64,
}

impl Metrics {
    /// Skips lines that are not a series with a finite value.
    pub fn parse(text: &str) -> Self {
        // Most of the text is gRPC counters that have never counted anything.
        let is_unused = |line: &&str| line.starts_with('#') || line.starts_with("grpc_") && line.ends_with(" 0");
        let series = text.lines().filter(|line| !is_unused(line)).filter_map(|line| {
            let (series, value) = line.rsplit_once(' ')?;
            let value = value.parse().ok().filter(|value: &f64| value.is_finite())?;
            Some((series.to_owned(), value))
        });
        Self(series.collect_map())
    }

    /// The value of one series.
    pub fn value(&self, series: &str) -> Option<f64> {
        self.0.get(series).copied()
    }

    /// Whether the member `own`, which has these metrics and this version, is connected to `peer`.
    pub fn is_peer_active(&self, version: Option<Version>, own: Id, peer: Id) -> Option<bool> {
        let value = self.value(&format!("etcd_network_active_peers{{Local=\"{own}\",Remote=\"{peer}\"}}"));
        if let Some(value) = value {
            return Some(value > 0.0);
        }

        // The series appears with the first connection. Early releases of etcd 3.3 never have it.
        let would_report_connection =
            self.value("etcd_server_has_leader").is_some() && version.is_some_and(Version::reports_active_peers);
        would_report_connection.then_some(false)
    }

    /// The series appears with the first message.
    pub fn bytes_received_from(&self, peer: Id) -> Option<f64> {
        self.value(&format!("etcd_network_peer_received_bytes_total{{From=\"{peer}\"}}"))
    }

    /// The sum of all series of a metric whose labels contain `label`.
    pub fn total(&self, name: &str, label: &str) -> f64 {
        let start = format!("{name}{{");
        let series = self.0.range(start.clone()..).take_while(|(series, _)| series.starts_with(&start));
        series.filter(|(series, _)| series.contains(label)).map(|(_, value)| value).sum()
    }

    /// A histogram since the start of the process. `labels` is empty, or has the form `{label="value"}`.
    pub fn timings(&self, name: &str, labels: &str) -> Option<Timings> {
        let part = |part: &str| self.value(&format!("{name}_{part}{labels}"));
        Some(Timings { sum: part("sum")?, count: part("count")? })
    }

    pub fn open_files(&self) -> Option<OpenFiles> {
        Some(OpenFiles {
            open: to_integer(self.value("process_open_fds")?),
            limit: to_integer(self.value("process_max_fds")?),
        })
    }
}

/// The member that these metrics describe.
pub fn parse_member_id(text: &str) -> Option<Id> {
    text.split_once("\netcd_server_id{server_id=\"")?.1.split_once('"')?.0.parse().ok()
}

impl Timings {
    /// The events after `earlier`, unless the counters were reset in between.
    pub fn since(self, earlier: Self) -> Option<Self> {
        (self.count >= earlier.count && self.sum >= earlier.sum)
            .then_some(Self { sum: self.sum - earlier.sum, count: self.count - earlier.count })
    }

    /// The mean duration, if there was an event.
    pub fn mean_ms(self) -> Option<f64> {
        (self.count >= 1.0).then(|| self.sum / self.count * 1000.0)
    }
}

impl OpenFiles {
    /// Reads `OPEN LIMIT`.
    pub fn parse(text: &str) -> Option<Self> {
        let (open, limit) = text.trim().split_once(' ')?;
        Some(Self { open: open.parse().ok()?, limit: limit.parse().ok()? })
    }

    /// Whether etcd is about to stop accepting clients, or has stopped.
    pub fn is_near_limit(self) -> bool {
        self.limit > 0 && self.open >= self.limit.saturating_sub(RESERVED_FILES.max(self.limit / 5))
    }
}

/// Whether two start times are those of one process. The reported time moves when the clock is adjusted.
pub fn is_same_start(one: f64, other: f64) -> bool {
    (one - other).abs() < 2.0
}

/// The nearest whole number, and 0 for a negative one.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
pub fn to_integer(value: f64) -> u64 {
    value.round() as u64
}

/// For example `294 ms` or `1.2 s`, but never `0 ms`.
pub fn format_milliseconds(ms: f64) -> String {
    if ms < 999.5 { format!("{:.0} ms", ms.max(1.0)) } else { format!("{:.1} s", ms / 1000.0) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exponents_and_labels_are_read_and_invalid_lines_skipped() {
        let text = "# TYPE a gauge\na 1.2e+06\nb{x=\"1 2\"} 3\nb{x=\"4\"} 5\nb_c{x=\"4\"} 7\nd NaN\ne\nf x\n";
        let metrics = Metrics::parse(text);
        assert_eq!(metrics.value("a").map(to_integer), Some(1_200_000));
        assert_eq!((to_integer(metrics.total("b", "")), to_integer(metrics.total("b", "x=\"4\""))), (8, 5));
        assert_eq!(["d", "e", "f"].map(|name| metrics.value(name)), [None; 3]);
    }

    #[test]
    fn counters_that_were_reset_have_no_difference() {
        let (earlier, later) = (Timings { sum: 1.0, count: 10.0 }, Timings { sum: 2.0, count: 14.0 });
        assert_eq!(later.since(earlier).and_then(Timings::mean_ms).map(to_integer), Some(250));
        assert_eq!(earlier.since(later), None);
        assert_eq!(later.since(later).and_then(Timings::mean_ms), None);
    }

    #[test]
    fn the_descriptors_that_etcd_reserves_count_as_used() {
        let near = |text| OpenFiles::parse(text).unwrap().is_near_limit();
        assert!(near("908 1024") && near("140 256") && near("60000 65536"));
        assert!(!near("35 1024") && !near("35 256") && !near("35 0"));
    }
}
