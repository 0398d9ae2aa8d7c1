//! Samples the etcd process and its host for some seconds.

use serde::Serialize;

use super::script::{EntryPoint, Script};
use super::{HostQuery, Op};
use crate::base::duration::Span;
use crate::base::frame::Frame;
use crate::base::printable::escape_line;
use crate::cluster::host::Host;
use crate::cluster::metrics::{OpenFiles, to_integer};

/// A control group says nothing about throttling unless it was active in this many periods.
const MIN_PERIODS: f64 = 3.0;

#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    pub length: Span,
    pub client_port: u16,
    /// The peer ports of all members.
    pub peer_ports: Vec<u16>,
}

/// What happened on a host during a sample. Shares are between 0 and 1.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct HostSample {
    pub seconds: f64,
    /// The seconds that etcd's threads together waited for a CPU, in each second.
    pub cpu_wait: Option<f64>,
    /// The share of periods in which a CPU limit stopped etcd. `None`: it has no limit.
    pub throttled: Option<f64>,
    /// The share of the host's CPU time that the hypervisor took.
    pub stolen: Option<f64>,
    /// The share of the time in which a thread of etcd waited for I/O.
    pub blocked: f64,
    /// The share of the time in which etcd was stopped by a signal.
    pub stopped: f64,
    pub open_files: Option<OpenFiles>,
    /// False if the host has no `ss`.
    pub lists_connections: bool,
    pub clients: Vec<Traffic>,
    pub peers: Vec<Traffic>,
    /// Other processes that wrote much, and have a file open on the file system of the WAL.
    pub writers: Vec<Writer>,
}

/// The connections between etcd and one address.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Traffic {
    pub local: String,
    pub remote: String,
    /// The connections that were open at the end.
    pub connections: u64,
    pub sent_bytes: f64,
    pub received_bytes: f64,
    pub segments: f64,
    pub retransmitted: f64,
    /// The lowest round-trip time of a connection that carried data.
    pub rtt_ms: Option<f64>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Writer {
    pub pid: u32,
    /// The name of the process, without its arguments.
    pub name: String,
    pub bytes: f64,
}

impl Op for Sample {
    fn description(&self) -> String {
        "sample the host".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let ports: Vec<String> = self.peer_ports.iter().map(u16::to_string).collect();
        Ok(Script::new(EntryPoint::Sample)
            .with("centiseconds", self.length.0.as_millis() / 10)
            .with("client_port", self.client_port)
            .with("peer_ports", ports.join(" ")))
    }
}

impl HostQuery for Sample {
    type Response = HostSample;

    fn parse_response(records: &Frame) -> Result<HostSample, String> {
        let growth = |key: &str| -> Vec<f64> {
            let readings = records.all_texts(key);
            let [before, after] = readings.as_slice() else { return Vec::new() };
            parse_numbers(before).zip(parse_numbers(after)).map(|(old, new)| (new - old).max(0.0)).collect()
        };
        let centiseconds = growth("clock").first().copied().filter(|length| *length > 0.0);
        let seconds = centiseconds.ok_or("the host did not report its uptime")? / 100.0;

        let throttling = growth("throttling");
        let cpu = growth("cpu");
        let groups = throttling.as_chunks::<2>().0.iter().filter(|[periods, _]| *periods >= MIN_PERIODS);
        let mut sample = HostSample {
            seconds,
            cpu_wait: growth("waited").first().map(|nanoseconds| nanoseconds / 1e9 / seconds),
            throttled: groups.map(|[periods, throttled]| throttled / periods).reduce(f64::max),
            // The eighth number of /proc/stat is the steal time.
            stolen: cpu.get(..8).map(|ticks| ticks[7] / ticks.iter().sum::<f64>().max(1.0)),
            open_files: records.text("open_files").as_deref().and_then(OpenFiles::parse),
            writers: records.all_texts("writer").iter().filter_map(|text| parse_writer(text)).collect(),
            ..HostSample::default()
        };

        for line in records.text("rounds").unwrap_or_default().lines() {
            let (kind, rest) = line.split_once(' ').unwrap_or((line, ""));
            match kind {
                "listed" => sample.lists_connections = true,
                "client" => sample.clients.extend(parse_traffic(rest)),
                "peer" => sample.peers.extend(parse_traffic(rest)),
                "threads" => {
                    if let [rounds, blocked, stopped] = parse_numbers(rest).collect::<Vec<_>>()[..] {
                        sample.blocked = blocked / rounds.max(1.0);
                        sample.stopped = stopped / rounds.max(1.0);
                    }
                }
                _ => {}
            }
        }
        Ok(sample)
    }
}

fn parse_numbers(text: &str) -> impl Iterator<Item = f64> {
    text.split_ascii_whitespace().filter_map(|word| word.parse().ok().filter(|number: &f64| number.is_finite()))
}

/// `LOCAL REMOTE CONNECTIONS SENT RECEIVED SEGMENTS RETRANSMITTED RTT`
fn parse_traffic(line: &str) -> Option<Traffic> {
    let (local, rest) = line.split_once(' ')?;
    let (remote, rest) = rest.split_once(' ')?;
    let mut figures = parse_numbers(rest);
    Some(Traffic {
        local: escape_line(local),
        remote: escape_line(remote),
        connections: to_integer(figures.next()?),
        sent_bytes: figures.next()?,
        received_bytes: figures.next()?,
        segments: figures.next()?,
        retransmitted: figures.next()?,
        rtt_ms: figures.next(),
    })
}

/// `PID BYTES NAME`
fn parse_writer(text: &str) -> Option<Writer> {
    let (pid, rest) = text.split_once(' ')?;
    let (bytes, name) = rest.split_once(' ')?;
    Some(Writer { pid: pid.parse().ok()?, name: escape_line(name), bytes: parse_numbers(bytes).next()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(records: &[(&str, &str)]) -> Result<HostSample, String> {
        let text: String = records.iter().map(|(key, value)| format!("{key}:{}\n{value}\n", value.len())).collect();
        Sample::parse_response(&Frame::parse(format!("{text}end n 0\n").as_bytes(), "n").unwrap())
    }

    #[test]
    fn counters_become_shares_of_the_sample() {
        let rounds =
            "threads 10 5 0\nlisted\npeer 10.0.0.1 10.0.0.2 7 1622 1671 52 3 0.045\nclient ::1 ::1 2 0 0 0 0 -\npeer x";
        let sample = read(&[
            ("clock", "1000"),
            ("waited", "1000000000"),
            ("throttling", "10 0\n50 10"),
            ("cpu", "cpu  0 0 0 0 0 0 0 0 0 0"),
            ("rounds", rounds),
            ("clock", "1200"),
            ("waited", "2000000000"),
            ("throttling", "11 1\n70 25"),
            ("cpu", "cpu  30 0 0 30 0 0 0 40 0 0"),
            ("writer", "41 4096 my job"),
            ("open_files", "33 1024"),
        ])
        .unwrap();
        assert_eq!((sample.cpu_wait, sample.throttled, sample.stolen), (Some(0.5), Some(0.75), Some(0.4)));
        assert_eq!((to_integer(sample.blocked * 100.0), to_integer(sample.stopped)), (50, 0));
        assert_eq!((sample.peers.len(), sample.peers[0].rtt_ms, sample.clients[0].rtt_ms), (1, Some(0.045), None));
        assert_eq!((sample.writers[0].pid, sample.writers[0].name.as_str()), (41, "my job"));
        assert_eq!(sample.open_files, Some(OpenFiles { open: 33, limit: 1024 }));
    }

    #[test]
    fn missing_counters_are_unknown() {
        let sample = read(&[("clock", "1"), ("waited", ""), ("clock", "101"), ("waited", "")]).unwrap();
        assert_eq!(sample, HostSample { seconds: 1.0, ..HostSample::default() });
        assert!(read(&[("clock", "1")]).is_err());
    }
}
