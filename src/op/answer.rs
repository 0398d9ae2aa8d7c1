//! Converts an `Observation` to the response type that the caller expects.

use std::sync::LazyLock;

use super::Reply;
use super::backup_store::{BackupStoreResponse, LocalTool};
use super::comparison::Comparison;
use super::data_dir::DataDirState;
use super::error::{CallError, Fault};
use super::etcd::EtcdAnswer;
use super::host::inspect_control_plane::ControlPlaneState;
use super::host::{
    CaState, CertificatesState, ClockState, DetachedState, FilePart, LeftoversState, LogState, Marker, OldDataDirList,
    OldDataState, PathState, PeerState, RecentLog, RunOutput, ServedCertificate,
};
use super::http::HttpAnswer;
use super::keys::KeysCompared;
use super::query::{Observation, StoreStates};
use crate::cluster::observed::Observed;
use crate::etcd_files::leased::Leased;
use crate::etcd_files::off_site::{OffSiteCopies, Sent};
use crate::etcd_files::summary::WriteDigest;
use crate::etcd_files::{BackupList, StoredBackup};
use crate::findings::Report;
use crate::host::service::{DiskState, ServiceState};
use crate::host::settings::ConfigState;
use crate::op::THIS_MACHINE;

/// A type that a query can return.
pub trait Answer {
    /// Returns `None` if the observation holds another type.
    fn of(observation: &Observation) -> Option<&Self>;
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
            Ok(Reply::BackupStore(answer)) => Self::BackupStore(answer),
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
    Observed: Observation::Cluster(observed) => observed,
    RunOutput: Observation::Host(HostAnswer::Ran(observed)) | Observation::Ran(observed) => observed,
    EtcdAnswer: Observation::Etcd(observed) => observed,
    HttpAnswer: Observation::Http(observed) => observed,
    StoreStates: Observation::Hashes(state) => state,
    Comparison: Observation::Comparison(observed) => observed,
    Report: Observation::Health(observed) => observed,
    BackupList: Observation::BackupStore(BackupStoreResponse::BackupList(observed)) => observed,
    Sent: Observation::BackupStore(BackupStoreResponse::Sent(observed)) => observed,
    Vec<OffSiteCopies>: Observation::BackupStore(BackupStoreResponse::OffSiteCopies(observed)) => observed,
    Option<Box<StoredBackup>>: Observation::BackupStore(BackupStoreResponse::Found(observed)) => observed,
    Option<LocalTool>: Observation::BackupStore(BackupStoreResponse::Tool(observed)) => observed,
    KeysCompared: Observation::BackupStore(BackupStoreResponse::KeysCompared(observed)) => observed,
    Leased: Observation::BackupStore(BackupStoreResponse::Leased(observed)) => observed,
    Vec<WriteDigest>: Observation::BackupStore(BackupStoreResponse::RecentWrites(observed)) => observed,
    u64: Observation::BackupStore(BackupStoreResponse::Room(observed)) => observed,
}

host_answers! {
    Authority(CaState),
    Certificates(CertificatesState),
    Clock(ClockState),
    Config(ConfigState, in Box<ConfigState>),
    ControlPlane(ControlPlaneState, in Box<ControlPlaneState>),
    DataDir(DataDirState, in Box<DataDirState>),
    Detached(DetachedState),
    Disk(DiskState),
    Frozen(bool),
    Journal(Option<String>),
    Leftovers(LeftoversState),
    Log(LogState),
    Marker(Option<Marker>),
    OldDataDirs(OldDataDirList),
    OldData(OldDataState),
    Part(FilePart),
    Peer(PeerState),
    RecentLog(RecentLog),
    Sample(super::host::sample::HostSample, in Box<super::host::sample::HostSample>),
    Service(ServiceState, in Box<ServiceState>),
    ServiceRecords(Vec<String>),
    ShownCertificates(Vec<ServedCertificate>),
    Stat(PathState),
    UpgradeBackups(Vec<super::host::upgrade_backups::UpgradeBackup>),
}

impl From<RunOutput> for HostAnswer {
    fn from(ran: RunOutput) -> Self {
        Self::Ran(ran)
    }
}
