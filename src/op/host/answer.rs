//! The answers of hosts, one for each kind of operation.

use super::{
    AuthoritySeen, CertificatesSeen, ClockSeen, DetachedState, DiskSeen, LeftoversSeen, LogSeen, Marker, OldCopiesSeen,
    OldDataSeen, PeerSeen, RunOutput, ServiceSeen, ShownSeen, StatSeen,
};
use crate::config::ConfigSeen;
use crate::op::copy::CopySeen;

#[derive(Clone, Debug, PartialEq)]
pub enum HostAnswer {
    Service(Box<ServiceSeen>),
    Config(Box<ConfigSeen>),
    Peer(PeerSeen),
    Stat(StatSeen),
    Disk(DiskSeen),
    Clock(ClockSeen),
    Certificates(CertificatesSeen),
    ShownCertificates(Vec<ShownSeen>),
    Authority(AuthoritySeen),
    ServiceRecords(Vec<String>),
    Marker(Option<Marker>),
    Log(LogSeen),
    Detached(DetachedState),
    Frozen(bool),
    Leftovers(LeftoversSeen),
    OldData(OldDataSeen),
    OldCopies(OldCopiesSeen),
    Ran(RunOutput),
    Journal(Option<String>),
    Part {
        bytes: Vec<u8>,
        /// Of the whole file.
        size: u64,
    },
    Copy(Box<CopySeen>),
    Done,
}
