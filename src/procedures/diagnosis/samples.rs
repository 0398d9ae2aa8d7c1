//! Everything that was measured. It has no values of keys and no text from logs, so all of it may be saved.

use jiff::Timestamp;
use serde::Serialize;

use super::events::Event;
use crate::cluster::member::Id;
use crate::cluster::metrics::Metrics;
use crate::cluster::version::Version;
use crate::host::service::WrongClock;
use crate::op::host::sample::HostSample;

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Samples {
    pub began: Timestamp,
    /// The length of the window in which the members were probed.
    pub seconds: f64,
    /// How far back the logs were searched, in seconds.
    pub log_seconds: u64,
    /// The leader at the end of the window.
    pub leader: Option<Id>,
    /// The number of raft terms that began during the window.
    pub new_terms: u64,
    pub members: Vec<MemberSamples>,
    /// The prefix that received most of the writes. It is looked for only if a client writes much.
    pub written_prefix: Option<String>,
    #[serde(skip)]
    pub wrong_clocks: Vec<WrongClock>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct MemberSamples {
    pub name: String,
    pub id: Option<Id>,
    /// Its host in the inventory.
    pub host: Option<String>,
    pub version: Option<Version>,
    pub learner: bool,
    /// The metrics before and after the window.
    pub before: Option<Scrape>,
    pub after: Option<Scrape>,
    /// HTTP requests for a path that does not exist. They need neither the disk nor a quorum, only a running process.
    pub pings: Vec<Probe>,
    /// Status requests, which may wait for the disk.
    pub statuses: Vec<Probe>,
    /// Linearizable reads, which wait for the quorum.
    pub reads: Vec<Probe>,
    /// The peer port responded. It is tested only if the client port did not.
    pub peer_port_responds: bool,
    pub on_host: Option<HostSample>,
    pub events: Option<Vec<Event>>,
    /// Why this machine cannot connect to the member, if the member is not at fault.
    #[serde(skip)]
    pub no_access: Option<String>,
    /// What could not be sampled, and why.
    #[serde(skip)]
    pub gaps: Vec<(Source, String)>,
}

/// Where samples come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    Metrics,
    Reads,
    Host,
    Connections,
    Log,
}

/// One reading of a member's metrics.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Scrape {
    /// Seconds since the sampling began.
    pub at: f64,
    pub metrics: Metrics,
}

/// One timed request.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Probe {
    pub ms: f64,
    pub outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Responded,
    /// The member accepted the connection, and did not respond in time.
    TimedOut,
    /// The connection failed, or the request was rejected. Its duration says nothing about the member.
    Failed,
}
