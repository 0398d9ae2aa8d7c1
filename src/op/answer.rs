//! Converts an `Observation` to the response type that the caller expects.

use std::sync::LazyLock;

use super::Reply;
use super::comparison::Comparison;
use super::copy::CopySeen;
use super::error::{CallError, Fault};
use super::etcd::EtcdAnswer;
use super::host::inspect_control_plane::ControlPlaneSeen;
use super::host::{
    AuthoritySeen, CertificatesSeen, ClockSeen, DetachedState, FilePart, LeftoversSeen, LogSeen, Marker, OldCopiesSeen,
    OldDataSeen, PeerSeen, RecentLog, RunOutput, ShownSeen, StatSeen,
};
use super::http::HttpAnswer;
use super::keys::KeysCompared;
use super::library::{LibraryAnswer, LocalTool};
use super::query::{Observation, StoresSeen};
use crate::cluster::observed::Observed;
use crate::etcd_files::leased::Leased;
use crate::etcd_files::off_site::{OffSiteCopies, Sent};
use crate::etcd_files::summary::WriteDigest;
use crate::etcd_files::{Shelf, StoredBackup};
use crate::findings::Report;
use crate::host::service::{DiskSeen, ServiceSeen};
use crate::host::settings::ConfigSeen;
use crate::op::THIS_MACHINE;

/// A type that a query can return.
pub trait Answer {
    /// Returns `None` if the observation holds another type.
    fn of(seen: &Observation) -> Option<&Self>;
}

/// The error for a response of an unexpected type, which indicates a bug.
static WRONG_TYPE: LazyLock<CallError> =
    LazyLock::new(|| CallError::new(Fault::Garbage, "read the response", THIS_MACHINE, "unexpected response type"));

impl Observation {
    /// Returns the typed response, or the query's error.
    pub fn read<T: Answer>(&self) -> Result<&T, &CallError> {
        match self {
            Self::Failed(error) => Err(error),
            other => T::of(other).ok_or(&WRONG_TYPE),
        }
    }
}

impl From<Result<Reply, CallError>> for Observation {
    fn from(reply: Result<Reply, CallError>) -> Self {
        match reply {
            Ok(Reply::Host(answer)) => Self::Host(answer),
            Ok(Reply::Http(answer)) => Self::Http(answer),
            Ok(Reply::Library(answer)) => Self::Library(answer),
            Ok(Reply::Ran(ran)) => Self::Ran(ran),
            Ok(Reply::Etcd(answer)) => Self::Etcd(Box::new(answer)),
            Err(error) => Self::Failed(error),
        }
    }
}

/// Extracts a response of type `T` from a reply.
pub fn answer_in<T: Answer + Clone>(reply: Result<Reply, CallError>) -> Result<T, CallError> {
    Observation::from(reply).read().cloned().map_err(Clone::clone)
}

/// Defines `HostResponse` and its conversions. `in Box<T>` stores a large variant in a box.
macro_rules! host_answers {
    ($($variant:ident($answer:ty $(, in $boxed:ty)?),)*) => {
        /// A host's response to any operation.
        #[derive(Clone, Debug, PartialEq)]
        pub enum HostAnswer {
            $($variant(host_answers!(@held $answer $(, $boxed)?)),)*
            /// The output of a command.
            Ran(RunOutput),
            /// A change has completed.
            Done,
        }

        $(impl From<$answer> for HostAnswer {
            fn from(answer: $answer) -> Self {
                Self::$variant(answer.into())
            }
        })*

        answers! { $($answer: Observation::Host(HostAnswer::$variant(seen)) => seen,)* }
    };
    (@held $answer:ty) => { $answer };
    (@held $answer:ty, $boxed:ty) => { $boxed };
}

macro_rules! answers {
    ($($answer:ty: $place:pat => $seen:ident,)*) => {
        $(impl Answer for $answer {
            fn of(seen: &Observation) -> Option<&Self> {
                match seen {
                    $place => Some($seen),
                    _ => None,
                }
            }
        })*
    };
}

answers! {
    Observed: Observation::Cluster(seen) => seen,
    RunOutput: Observation::Host(HostAnswer::Ran(seen)) | Observation::Ran(seen) => seen,
    EtcdAnswer: Observation::Etcd(seen) => seen,
    HttpAnswer: Observation::Http(seen) => seen,
    StoresSeen: Observation::Hashes(seen) => seen,
    Comparison: Observation::Comparison(seen) => seen,
    Report: Observation::Health(seen) => seen,
    Shelf: Observation::Library(LibraryAnswer::Shelf(seen)) => seen,
    Sent: Observation::Library(LibraryAnswer::Sent(seen)) => seen,
    Vec<OffSiteCopies>: Observation::Library(LibraryAnswer::Copies(seen)) => seen,
    Option<Box<StoredBackup>>: Observation::Library(LibraryAnswer::Found(seen)) => seen,
    Option<LocalTool>: Observation::Library(LibraryAnswer::Tool(seen)) => seen,
    KeysCompared: Observation::Library(LibraryAnswer::KeysCompared(seen)) => seen,
    Leased: Observation::Library(LibraryAnswer::Leased(seen)) => seen,
    Vec<WriteDigest>: Observation::Library(LibraryAnswer::RecentWrites(seen)) => seen,
    u64: Observation::Library(LibraryAnswer::Room(seen)) => seen,
}

host_answers! {
    Authority(AuthoritySeen),
    Certificates(CertificatesSeen),
    Clock(ClockSeen),
    Config(ConfigSeen, in Box<ConfigSeen>),
    ControlPlane(ControlPlaneSeen, in Box<ControlPlaneSeen>),
    Copy(CopySeen, in Box<CopySeen>),
    Detached(DetachedState),
    Disk(DiskSeen),
    Frozen(bool),
    Journal(Option<String>),
    Leftovers(LeftoversSeen),
    Log(LogSeen),
    Marker(Option<Marker>),
    OldCopies(OldCopiesSeen),
    OldData(OldDataSeen),
    Part(FilePart),
    Peer(PeerSeen),
    RecentLog(RecentLog),
    Sample(super::host::sample::HostSample, in Box<super::host::sample::HostSample>),
    Service(ServiceSeen, in Box<ServiceSeen>),
    ServiceRecords(Vec<String>),
    ShownCertificates(Vec<ShownSeen>),
    Stat(StatSeen),
    UpgradeBackups(Vec<super::host::upgrade_backups::UpgradeBackup>),
}

impl From<RunOutput> for HostAnswer {
    fn from(ran: RunOutput) -> Self {
        Self::Ran(ran)
    }
}
