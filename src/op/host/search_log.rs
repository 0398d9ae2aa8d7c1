//! Searches the recent log of a running member for known messages about itself and its peers.

use jiff::Timestamp;

use super::script::{EntryPoint, Script};
use super::{HostQuery, ManualContext, Op, log};
use crate::base::frame::Frame;
use crate::cluster::host::Host;
use crate::host::service::{Intent, ServiceState, signs};

/// The age in seconds of the oldest line that counts. etcd repeats the message about a lasting fault at least every 30 seconds.
pub const RECENT_SECONDS: u64 = 40;

/// The search window for a member that exited because it could not join. Its peers logged the failure only once.
const FAILED_JOIN_SECONDS: u64 = 3600;

/// The words in every message about the Raft stream that a member opens to a peer, in all log formats.
pub const STREAM_READER: [&str; 2] = ["stream Message", "reader"];
/// The message about a failed probe of a peer, in each log format.
pub const FAILED_PROBE: [&str; 2] = ["prober detected unhealthy status", "health check for peer"];

#[derive(Clone, Debug, PartialEq)]
pub struct SearchLog {
    /// The age in seconds of the oldest line to search.
    pub within: u64,
    /// Search for the state of the peer connections instead of faults.
    pub streams: bool,
}

impl SearchLog {
    pub const PEER_STREAMS: Self = Self { within: 900, streams: true };

    /// The search that can diagnose an unhealthy member. `None` if the logs would add nothing to the inspection.
    pub fn for_service(service: &ServiceState) -> Option<Self> {
        if service.could_not_join() {
            return Some(Self { within: FAILED_JOIN_SECONDS, streams: false });
        }
        service.is_active().then_some(Self { within: RECENT_SECONDS, streams: false })
    }
}

/// The known messages in the recent part of a log, and its last lines. The newest is last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecentLog {
    pub lines: Vec<RecentLine>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecentLine {
    /// Seconds since the line was logged, by the clock of its host.
    pub age: u64,
    pub text: String,
}

impl Op for SearchLog {
    fn description(&self) -> String {
        "search the log".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let patterns = if self.streams {
            format!("{}\n{}", STREAM_READER.join("\t"), FAILED_PROBE.join("\n"))
        } else {
            signs::runtime_patterns()
        };
        Ok(Script::new(EntryPoint::SearchLog).with("since", self.within).with("sign_words", patterns))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::Log { lines: 200 })
    }
}

impl HostQuery for SearchLog {
    type Response = RecentLog;

    fn parse_response(records: &Frame) -> Result<RecentLog, String> {
        let now: i64 = records.number("now").ok_or("the host did not report its time")?;
        let recent = |line: &String| {
            let (time, text) = line.split_once(' ')?;
            let logged = time.parse::<Timestamp>().ok()?.as_second();
            // A line from the future was logged before the clock was set back.
            let age = u64::try_from(now.saturating_sub(logged)).ok()?;
            Some(RecentLine { age, text: strip_process_prefix(text).to_owned() })
        };
        Ok(RecentLog { lines: log::parse_log(records).lines.iter().filter_map(recent).collect() })
    }
}

/// A line of the journal without its prefix, such as `etcd[7]: `.
fn strip_process_prefix(line: &str) -> &str {
    line.split_once(' ').filter(|(process, _)| process.ends_with("]:")).map_or(line, |(_, message)| message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_get_their_age_by_the_clock_of_the_host() {
        let log = "1763639000.000000 etcd[7]: old\n1763639997.000000 etcd[7]: new\n1763650000.000000 etcd[7]: future\nwhole\n";
        let output = format!("searched:{}\n{log}\nnow:10\n1763640000\nend n 0\n", log.len());
        let found = SearchLog::parse_response(&Frame::parse(output.as_bytes(), "n").unwrap()).unwrap();
        assert_eq!(
            found.lines,
            [(1000, "old"), (3, "new")].map(|(age, text)| RecentLine { age, text: text.to_owned() })
        );
    }
}
