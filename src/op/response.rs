//! Converts an `Observation` to the response type that the caller expects.

use std::sync::LazyLock;

use super::Reply;
use super::backup_store::{BackupStoreResponse, LocalTool};
use super::comparison::Comparison;
use super::data_dir::DataDirState;
use super::error::{CallError, Fault};
use super::etcd::EtcdResponse;
use super::host::inspect_control_plane::ControlPlaneState;
use super::host::{
    CaState, CertificatesState, ClockState, DetachedState, FilePart, LeftoversState, LogState, Marker, OldDataDirList,
    OldDataState, PathState, PeerState, RecentLog, RunOutput, ServedCertificate,
};
use super::http::HttpResponse;
use super::keys::KeysCompared;
use super::query::{Observation, StoreStates};
use super::v2::{V2Content, V2Report};
use crate::backup_list::off_site::{OffSiteCopies, OffSiteRecord};
use crate::backup_list::{BackupList, StoredBackup};
use crate::cluster::description::ClusterDescription;
use crate::cluster::observed::Observed;
use crate::etcd_files::host_files::{FileListing, HostFiles};
use crate::etcd_files::key_sample::KeySample;
use crate::etcd_files::leased::Leased;
use crate::etcd_files::wal::EntryId;
use crate::etcd_files::wal::V2OnDisk;
use crate::findings::{HealthSummary, Report};
use crate::host::service::{DiskState, ServiceState, UnitStatus};
use crate::host::settings::ConfigState;
use crate::op::THIS_MACHINE;

/// A type that a query can return.
pub trait Response {
    /// Returns `None` if the observation holds another type.
    fn from_observation(observation: &Observation) -> Option<&Self>;
}

/// The error for a response of an unexpected type, which indicates a bug.
static WRONG_TYPE: LazyLock<CallError> = LazyLock::new(|| {
    CallError::new(Fault::InvalidResponse, "read the response", THIS_MACHINE, "unexpected response type")
});

impl Observation {
    /// Returns the typed response, or the query's error.
    pub fn read<T: Response>(&self) -> Result<&T, &CallError> {
        match self {
            Self::Failed(error) => Err(error),
            other => T::from_observation(other).ok_or(&WRONG_TYPE),
        }
    }
}

impl From<Result<Reply, CallError>> for Observation {
    fn from(reply: Result<Reply, CallError>) -> Self {
        match reply {
            Ok(Reply::Host(response)) => Self::Host(response),
            Ok(Reply::V2(report)) => Self::V2Report(report),
            Ok(Reply::Http(response)) => Self::Http(response),
            Ok(Reply::BackupStore(response)) => Self::BackupStore(response),
            Ok(Reply::CommandOutput(ran)) => Self::CommandOutput(ran),
            Ok(Reply::Etcd(response)) => Self::Etcd(Box::new(response)),
            Err(error) => Self::Failed(error),
        }
    }
}

/// Extracts a response of type `T` from a reply.
pub fn extract_response<T: Response + Clone>(reply: Result<Reply, CallError>) -> Result<T, CallError> {
    Observation::from(reply).read().cloned().map_err(Clone::clone)
}

/// Defines `HostResponse` and its conversions. `in Box<T>` stores a large variant in a box.
macro_rules! host_responses {
    ($($variant:ident($response:ty $(, in $boxed:ty)?),)*) => {
        /// A host's response to any operation.
        #[derive(Clone, Debug, PartialEq)]
        pub enum HostResponse {
            $($variant(host_responses!(@held $response $(, $boxed)?)),)*
            /// The output of a command.
            CommandOutput(RunOutput),
            /// A change has completed.
            Done,
        }

        $(impl From<$response> for HostResponse {
            fn from(response: $response) -> Self {
                Self::$variant(response.into())
            }
        })*

        responses! { $($response: Observation::Host(HostResponse::$variant(value)) => value,)* }
    };
    (@held $response:ty) => { $response };
    (@held $response:ty, $boxed:ty) => { $boxed };
}

macro_rules! responses {
    ($($response:ty: $place:pat => $value:ident,)*) => {
        $(impl Response for $response {
            fn from_observation(value: &Observation) -> Option<&Self> {
                match value {
                    $place => Some($value),
                    _ => None,
                }
            }
        })*
    };
}

responses! {
    Observed: Observation::Cluster(value) => value,
    RunOutput: Observation::Host(HostResponse::CommandOutput(value)) | Observation::CommandOutput(value) => value,
    EtcdResponse: Observation::Etcd(value) => value,
    HttpResponse: Observation::Http(value) => value,
    StoreStates: Observation::Hashes(value) => value,
    Comparison: Observation::Comparison(value) => value,
    V2Content: Observation::V2Content(value) => value,
    V2Report: Observation::V2Report(value) => value,
    Report: Observation::Health(value) => value,
    HealthSummary: Observation::HealthSummary(value) => value,
    BackupList: Observation::BackupStore(BackupStoreResponse::BackupList(value)) => value,
    OffSiteRecord: Observation::BackupStore(BackupStoreResponse::UploadRecord(value)) => value,
    Vec<OffSiteCopies>: Observation::BackupStore(BackupStoreResponse::OffSiteCopies(value)) => value,
    Option<Box<StoredBackup>>: Observation::BackupStore(BackupStoreResponse::Found(value)) => value,
    Option<LocalTool>: Observation::BackupStore(BackupStoreResponse::Tool(value)) => value,
    KeysCompared: Observation::BackupStore(BackupStoreResponse::KeysCompared(value)) => value,
    Leased: Observation::BackupStore(BackupStoreResponse::Leased(value)) => value,
    ClusterDescription: Observation::BackupStore(BackupStoreResponse::Description(value)) => value,
    FileListing: Observation::BackupStore(BackupStoreResponse::HostFiles(value)) => value,
    Box<[KeySample]>: Observation::BackupStore(BackupStoreResponse::KeySamples(value)) => value,
    u64: Observation::BackupStore(BackupStoreResponse::FreeSpace(value)) => value,
}

host_responses! {
    Ca(CaState),
    KeySamples(Vec<KeySample>),
    WalEntries(Vec<EntryId>),
    Certificates(CertificatesState),
    Clock(ClockState),
    Config(ConfigState, in Box<ConfigState>),
    ControlPlane(ControlPlaneState, in Box<ControlPlaneState>),
    DataDir(DataDirState, in Box<DataDirState>),
    Detached(DetachedState),
    Disk(DiskState),
    Files(HostFiles),
    Frozen(bool),
    Journal(Option<String>),
    Leftovers(LeftoversState),
    Log(LogState),
    Marker(Option<Marker>),
    OldDataDirs(OldDataDirList),
    OldData(OldDataState),
    Part(FilePart),
    Peer(PeerState),
    PemFiles(super::host::PemFiles),
    SudoIoLog(super::host::SudoIoLog),
    Pod(super::host::PodState),
    Port(super::host::PortState),
    RecentLog(RecentLog),
    Sample(super::host::sample::HostSample, in Box<super::host::sample::HostSample>),
    Service(ServiceState, in Box<ServiceState>),
    ServiceRecords(Vec<String>),
    ServedCertificates(Vec<ServedCertificate>),
    Stat(PathState),
    Unit(UnitStatus, in Box<UnitStatus>),
    UpgradeBackups(Vec<super::host::upgrade_backups::UpgradeBackup>),
    UploadEstimate(super::host::UploadEstimate),
    V2Names(V2OnDisk),
}

impl From<RunOutput> for HostResponse {
    fn from(ran: RunOutput) -> Self {
        Self::CommandOutput(ran)
    }
}
