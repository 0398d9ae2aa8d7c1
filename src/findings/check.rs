//! The list of health checks.

use serde::Serialize;

use super::problem::Code;

/// Defines the enum together with the list of its variants, so that no check can be left out.
macro_rules! checks {
    ($($variant:ident: $subject:literal,)*) => {
        /// A health check. JSON output has its name in kebab case, so a released check is never renamed.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Check {
            $($variant,)*
        }

        impl Check {
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// What is checked, as in `not checked: disk space of etcd-3`.
            pub const fn subject(self) -> &'static str {
                match self {
                    $(Self::$variant => $subject,)*
                }
            }
        }
    };
}

checks! {
    // Answered by etcd
    Quorum: "quorum",
    Members: "member status",
    Membership: "membership",
    Alarms: "alarms",
    Writes: "writes",
    DatabaseSize: "database size",
    Consistency: "data consistency",
    Hashes: "data hashes",
    DataLoss: "data loss",
    Versions: "versions",
    // Answered by the hosts
    PeerLinks: "peer connections",
    Configuration: "configuration",
    DataFiles: "data files",
    Certificates: "certificates",
    DiskSpace: "disk space",
    // Answered by the records of etcdops
    Runs: "runs",
    Backups: "backups",
}

impl Check {
    /// The check that reports a problem.
    pub const fn of(code: Code) -> Self {
        match code {
            Code::QuorumLost
            | Code::MajorityUnreachable
            | Code::PeerAddressesChanged
            | Code::QuorumReadFailed
            | Code::QuorumUnverified
            | Code::ClusterUnreachable
            | Code::NoEndpoints => Self::Quorum,
            Code::NameNotResolved
            | Code::AuthenticationFailed
            | Code::TlsFailed
            | Code::NotEtcd
            | Code::ClientUrlWrong
            | Code::MemberUnreachable
            | Code::MemberOutOfReach
            | Code::MemberUnhealthy
            | Code::MemberStopped
            | Code::MemberFenced
            | Code::MemberCannotStart
            | Code::MemberCrashLoop
            | Code::MemberDatabaseCorrupt
            | Code::MemberDataLost
            | Code::MemberNotInstalled
            | Code::MemberRemoved
            | Code::MemberUnstarted
            | Code::MemberSlow
            | Code::MemberRestarted
            | Code::FrequentElections
            | Code::FsyncSlow
            | Code::FileDescriptorsLow
            | Code::MemberBehind => Self::Members,
            Code::StrayEndpoint
            | Code::GrpcProxy
            | Code::DuplicateCluster
            | Code::MemberNotInInventory
            | Code::MemberListsDiffer
            | Code::EvenVoterCount
            | Code::LearnerNotPromoted
            | Code::SplitBrain
            | Code::ForeignCluster
            | Code::UnconfiguredEtcd
            | Code::DeadHostServing => Self::Membership,
            Code::AlarmCorrupt | Code::AlarmStale | Code::AlarmOther | Code::AlarmsUnknown => Self::Alarms,
            Code::WriteFailed => Self::Writes,
            Code::DatabaseFull | Code::DatabaseNearlyFull => Self::DatabaseSize,
            Code::DataDiffers => Self::Consistency,
            Code::RevisionDecreased
            | Code::RevisionRecovered
            | Code::KeysLost
            | Code::ClusterIdChanged
            | Code::MembersRemoved
            | Code::MembersLost => Self::DataLoss,
            Code::VersionsDiffer
            | Code::DowngradeInProgress
            | Code::VersionLimited
            | Code::StaleMemberStore
            | Code::V2Data
            | Code::V2RequestsInWal => Self::Versions,
            Code::PeerLinkDown | Code::MemberIsolated => Self::PeerLinks,
            Code::PeerUrlWrong
            | Code::NextStartUnsafe
            | Code::ServiceNotEnabled
            | Code::ServiceNotReady
            | Code::HostToolsMissing
            | Code::AuthenticationDisabled
            | Code::InventoryMismatch
            | Code::MemberOutsideUnit
            | Code::NeverCompacted
            | Code::ApiServerEndpointsStale
            | Code::ClockSkew
            | Code::SpareCannotJoin
            | Code::SettingsDiffer => Self::Configuration,
            Code::CertificateExpiring
            | Code::CertificateExpired
            | Code::CertificateNotYetValid
            | Code::ClockBreaksTls
            | Code::CertificateChainInvalid
            | Code::ClientCertificateExpired => Self::Certificates,
            Code::DataFilesLost | Code::DataNotPersistent => Self::DataFiles,
            Code::DiskNearlyFull | Code::DefragLeftover | Code::SnapshotLeftover => Self::DiskSpace,
            Code::HostUnreachable
            | Code::OldData
            | Code::RunUnfinished
            | Code::RunMarkerStale
            | Code::HostFenced
            | Code::HostFrozen
            | Code::OverrideActive
            | Code::OverrideRevertFailed
            | Code::RepairStopped
            | Code::JobFailed
            | Code::JobMissed
            | Code::RunbooksUnusable
            | Code::DeadHostUnfenced => Self::Runs,
            Code::BackupMissing
            | Code::BackupOld
            | Code::BackupInFuture
            | Code::BackupLacksFiles
            | Code::FollowerBehind
            | Code::ChainMismatch
            | Code::BackupStoreUnavailable
            | Code::BackupStoreNearlyFull
            | Code::BackupAccessDenied
            | Code::OffSiteSyncFailed
            | Code::OffSiteCopyMissing
            | Code::OffSiteCopyOld
            | Code::RehearsalFailed
            | Code::RehearsalOld => Self::Backups,
        }
    }
}
