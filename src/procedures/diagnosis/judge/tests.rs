//! Each cause and each misleading symptom, with figures that real members showed under that fault.

mod causes;
mod traps;

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{Cause, judge};
use crate::cluster::member::Id;
use crate::cluster::metrics::{Metrics, START_TIME, WAL_FSYNC};
use crate::op::host::sample::{HostSample, Traffic};
use crate::procedures::diagnosis::events::{Event, Kind};
use crate::procedures::diagnosis::figures::{CLIENT_IN, CLIENT_OUT, COMMIT};
use crate::procedures::diagnosis::samples::{MemberSamples, Outcome, Probe, Samples, Scrape};

const LEADER: usize = 0;
const FOLLOWER: usize = 1;
const ROLES: [usize; 2] = [LEADER, FOLLOWER];
const MIB: f64 = 1_048_576.0;

/// Members that have run for an hour, sampled for 10 s under 17 writes a second.
struct Scene {
    members: Vec<Node>,
}

struct Node {
    /// The value of each series before and after the window.
    series: BTreeMap<String, (f64, f64)>,
    serves_metrics: bool,
    samples: MemberSamples,
}

/// Thirty probes, which repeat these durations.
fn probes(pattern: &[f64]) -> Vec<Probe> {
    pattern.iter().cycle().take(30).map(|ms| Probe { ms: *ms, outcome: Outcome::Responded }).collect()
}

fn timeouts() -> Vec<Probe> {
    vec![Probe { ms: 3000.0, outcome: Outcome::TimedOut }; 4]
}

impl Node {
    fn sound(index: usize, size: usize) -> Self {
        let peers = (0..size).filter(|other| *other != index).map(|other| Traffic {
            local: format!("10.0.0.{index}"),
            remote: format!("10.0.0.{other}"),
            sent_bytes: 50_000.0,
            segments: 500.0,
            rtt_ms: Some(0.4),
            ..Traffic::default()
        });
        let host = HostSample { seconds: 10.0, cpu_wait: Some(0.02), peers: peers.collect(), ..HostSample::default() };
        let samples = MemberSamples {
            name: format!("etcd-{index}"),
            id: Some(Id(index as u64)),
            host: Some(format!("etcd-{index}")),
            pings: probes(&[2.0, 4.0, 5.0]),
            statuses: probes(&[2.0, 4.0]),
            reads: probes(&[3.0, 5.0]),
            on_host: Some(host),
            events: Some(Vec::new()),
            ..MemberSamples::default()
        };
        let mut node = Self { series: BTreeMap::new(), serves_metrics: true, samples };
        node.gauge(START_TIME, 0.0).gauge("etcd_server_has_leader", 1.0).gauge("etcd_server_proposals_pending", 0.0);
        node.gauge("process_open_fds", 40.0).gauge("process_max_fds", 1024.0);
        node.gauge("etcd_debugging_mvcc_slow_watcher_total", 0.0).fsync(2.0, 170.0).mean(COMMIT, 4.0, 100.0);
        node.set(CLIENT_IN, 1e8, 1e8 + 4e5).set(CLIENT_OUT, 3e8, 3e8 + 9e5);
        node
    }

    fn set(&mut self, series: &str, before: f64, after: f64) -> &mut Self {
        self.series.insert(series.to_owned(), (before, after));
        self
    }

    fn gauge(&mut self, series: &str, value: f64) -> &mut Self {
        self.set(series, value, value)
    }

    /// So many events of this mean duration, after 1000 events of 2 ms.
    fn mean(&mut self, name: &str, ms: f64, count: f64) -> &mut Self {
        self.set(&format!("{name}_sum"), 2.0, 2.0 + ms * count / 1000.0).set(
            &format!("{name}_count"),
            1000.0,
            1000.0 + count,
        )
    }

    fn fsync(&mut self, ms: f64, count: f64) -> &mut Self {
        self.quick_fsyncs(if ms <= 32.0 { count } else { 0.0 }).mean(WAL_FSYNC, ms, count)
    }

    fn quick_fsyncs(&mut self, count: f64) -> &mut Self {
        self.set(&format!("{WAL_FSYNC}_bucket{{le=\"0.032\"}}"), 1000.0, 1000.0 + count)
    }

    fn calls(&mut self, method: &str, before: f64, after: f64) -> &mut Self {
        self.set(&format!("grpc_server_started_total{{grpc_method=\"{method}\"}}"), before, after)
    }

    fn reads(&mut self, pattern: &[f64]) -> &mut Self {
        self.samples.reads = probes(pattern);
        self
    }

    /// All kinds of probes take this long.
    fn responds_in(&mut self, pattern: &[f64]) -> &mut Self {
        (self.samples.pings, self.samples.statuses) = (probes(pattern), probes(pattern));
        self.reads(pattern)
    }

    fn is_silent(&mut self) -> &mut Self {
        (self.samples.pings, self.samples.statuses, self.samples.reads) = (timeouts(), timeouts(), timeouts());
        self.serves_metrics = false;
        self
    }

    fn logs(&mut self, kind: Kind) -> &mut Self {
        self.samples.events.get_or_insert_default().push(Event { at: Timestamp::from_second(3605).unwrap(), kind });
        self
    }

    fn host(&mut self) -> &mut HostSample {
        self.samples.on_host.as_mut().unwrap()
    }

    fn sampled(&self) -> MemberSamples {
        let scrape = |at: f64, pick: fn(&(f64, f64)) -> f64| {
            let text: String =
                self.series.iter().map(|(series, values)| format!("{series} {}\n", pick(values))).collect();
            self.serves_metrics.then(|| Scrape { at, metrics: Metrics::parse(&text) })
        };
        MemberSamples {
            before: scrape(0.0, |values| values.0),
            after: scrape(10.0, |values| values.1),
            ..self.samples.clone()
        }
    }
}

impl Scene {
    fn of(size: usize) -> Self {
        Self { members: (0..size).map(|index| Node::sound(index, size)).collect() }
    }

    /// Three members, of which one is changed.
    fn with(index: usize, change: impl FnOnce(&mut Node) -> &mut Node) -> Self {
        let mut scene = Self::of(3);
        change(&mut scene.members[index]);
        scene
    }

    fn everywhere(mut self, change: impl Fn(&mut Node) -> &mut Node) -> Self {
        for node in &mut self.members {
            change(node);
        }
        self
    }

    /// Changes the connections between a member and all others, at both ends.
    fn links_of(mut self, index: usize, change: impl Fn(&mut Traffic)) -> Self {
        let address = format!("10.0.0.{index}");
        for traffic in self.members.iter_mut().flat_map(|node| &mut node.host().peers) {
            if traffic.local == address || traffic.remote == address {
                change(traffic);
            }
        }
        self
    }

    fn without_hosts(mut self) -> Self {
        for node in &mut self.members {
            (node.samples.on_host, node.samples.events) = (None, None);
        }
        self
    }

    fn samples(&self) -> Samples {
        Samples {
            began: Timestamp::from_second(3600).unwrap(),
            seconds: 10.0,
            leader: Some(Id(0)),
            members: self.members.iter().map(Node::sampled).collect(),
            written_prefix: Some("/blobs/".to_owned()),
            ..Samples::default()
        }
    }

    /// Asserts that this is the only finding, and returns all of its text.
    #[track_caller]
    fn has_only(&self, cause: Cause, members: &[usize]) -> String {
        let findings = judge(&self.samples());
        let found: Vec<(Cause, &[usize])> =
            findings.iter().map(|finding| (finding.cause, &finding.members[..])).collect();
        assert_eq!(found, [(cause, members)], "{findings:#?}");
        let finding = &findings[0];
        format!("{}\n{}\n{}", finding.summary, finding.evidence.join("\n"), finding.advice)
    }

    #[track_caller]
    fn has_nothing(&self) {
        assert_eq!(judge(&self.samples()), []);
    }
}
