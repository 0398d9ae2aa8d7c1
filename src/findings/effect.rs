//! Which changes each finding forbids. The planner and the runner apply this table to every runbook.

use super::problem::Code;

/// A kind of change that findings can forbid. A start is not among them, because it is how a cluster heals.
/// The planner compares the data of started members instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// A stop, restart or reboot of a member.
    Stop,
    Remove,
    /// A new member, which receives the leader's data.
    Join,
    Promote,
    Backup,
    Defragment,
    Compact,
}

/// What a finding means for changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The finding has no bearing on changes, or the quorum model already accounts for it.
    None,
    /// A plan with one of these changes shows the finding as a warning.
    Warns(&'static [Change]),
    /// The members on the finding's hosts would not come back after a stop.
    PreventsStart(Override),
    /// The members on the finding's hosts would lose their data when they stop.
    StopLosesData,
    /// The members on the finding's hosts would not find their data after a reboot.
    RebootLosesData,
    /// The members on the finding's hosts do not start at boot.
    DownAfterBoot,
    /// It is not known which data is correct. These changes are forbidden, all others get a warning, and snapshots
    /// are marked as suspect.
    DisputesData(&'static [Change]),
}

/// A group of findings that one `--accept` overrides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Override {
    Peers,
    NextStart,
    NextBoot,
    Certificates,
    DataFiles,
    DataLoss,
}

impl Override {
    pub const ALL: [Self; 6] =
        [Self::Peers, Self::NextStart, Self::NextBoot, Self::Certificates, Self::DataFiles, Self::DataLoss];

    /// The name after `--accept`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Peers => "peers",
            Self::NextStart => "next_start",
            Self::NextBoot => "next_boot",
            Self::Certificates => "certificates",
            Self::DataFiles => "data_files",
            Self::DataLoss => "data_loss",
        }
    }

    /// What must hold unless the operator overrides it.
    pub const fn requirement(self) -> &'static str {
        match self {
            Self::Peers => "The remaining voters can open new connections to each other.",
            Self::NextStart => "A member that is stopped can start again with its configuration.",
            Self::NextBoot => "A member whose host is rebooted starts again with its data.",
            Self::Certificates => "A member that is stopped has valid certificates.",
            Self::DataFiles => "A member that is stopped has its database and WAL on disk.",
            Self::DataLoss => "The key history is not needed to undo a loss of keys, and a start loses no writes.",
        }
    }
}

impl Code {
    /// The effect of a finding with this code. There is no default, so every new code needs a decision.
    pub const fn effect(self) -> Effect {
        use Change::{Backup, Compact, Defragment, Join, Promote, Remove, Stop};
        match self {
            Self::NextStartUnsafe | Self::PeerUrlWrong | Self::MemberOutsideUnit => Effect::PreventsStart(Override::NextStart),
            Self::MemberIsolated => Effect::PreventsStart(Override::Peers),
            Self::DataFilesLost => Effect::StopLosesData,
            Self::DataNotPersistent => Effect::RebootLosesData,
            Self::ServiceNotEnabled | Self::ServiceNotReady => Effect::DownAfterBoot,
            Self::CertificateExpired | Self::CertificateNotYetValid | Self::ClockBreaksTls => {
                Effect::PreventsStart(Override::Certificates)
            }

            // `step::majority` guards membership changes, because it knows which member has which data.
            Self::DataDiffers | Self::RevisionDecreased | Self::SplitBrain => Effect::DisputesData(&[]),
            // The key history is the only copy of the deleted keys.
            Self::KeysLost => Effect::DisputesData(&[Compact]),

            // `Links` decides whether the quorum depends on the connection.
            Self::PeerLinkDown => Effect::Warns(&[Stop, Remove, Join, Promote, Defragment]),
            Self::RevisionRecovered | Self::MembersLost => Effect::Warns(&[Stop, Remove, Backup]),
            // The new cluster's data is sound in itself, and its backups carry its own ID.
            Self::ClusterIdChanged => Effect::Warns(&[Stop, Remove, Join, Promote, Backup, Compact]),
            // Replacing the CA needs restarts.
            Self::CertificateChainInvalid => Effect::Warns(&[Stop, Join]),
            Self::ForeignCluster => Effect::Warns(&[Backup]),
            Self::DiskNearlyFull | Self::MemberBehind => Effect::Warns(&[Stop]),

            // The quorum model counts members that are down.
            Self::QuorumLost
            | Self::MajorityUnreachable
            | Self::PeerAddressesChanged
            | Self::QuorumReadFailed
            | Self::QuorumUnverified
            | Self::ClusterUnreachable
            | Self::NoEndpoints
            | Self::NameNotResolved
            | Self::AuthenticationFailed
            | Self::TlsFailed
            | Self::NotEtcd
            | Self::MemberUnreachable
            | Self::MemberOutOfReach
            | Self::MemberUnhealthy
            | Self::MemberStopped
            | Self::MemberFenced
            | Self::MemberCannotStart
            | Self::MemberCrashLoop
            | Self::MemberDatabaseCorrupt
            | Self::MemberDataLost
            | Self::MemberNotInstalled
            | Self::MemberRemoved
            | Self::MemberUnstarted
            // The planner or the affected action has its own check.
            | Self::HostUnreachable
            | Self::HostToolsMissing
            | Self::InventoryMismatch
            | Self::MemberNotInInventory
            | Self::MemberListsDiffer
            | Self::AlarmCorrupt
            | Self::DatabaseFull
            | Self::VersionsDiffer
            | Self::DowngradeInProgress
            | Self::VersionLimited
            | Self::StaleMemberStore
            | Self::V2Data
            | Self::V2RequestsInWal
            | Self::RunUnfinished
            | Self::HostFenced
            // No change makes these worse.
            | Self::MemberSlow
            | Self::AuthenticationDisabled
            | Self::MemberRestarted
            | Self::FrequentElections
            | Self::FsyncSlow
            | Self::FileDescriptorsLow
            | Self::StrayEndpoint
            | Self::GrpcProxy
            | Self::DuplicateCluster
            | Self::ClientUrlWrong
            | Self::ApiServerEndpointsStale
            | Self::SettingsDiffer
            | Self::NeverCompacted
            | Self::EvenVoterCount
            | Self::LearnerNotPromoted
            | Self::UnconfiguredEtcd
            | Self::DatabaseNearlyFull
            | Self::AlarmStale
            | Self::AlarmOther
            | Self::AlarmsUnknown
            | Self::WriteFailed
            | Self::MembersRemoved
            | Self::DefragLeftover
            | Self::SnapshotLeftover
            | Self::ClockSkew
            | Self::OldData
            | Self::CertificateExpiring
            | Self::ClientCertificateExpired
            | Self::RunMarkerStale
            | Self::HostFrozen
            | Self::OverrideActive
            | Self::OverrideRevertFailed
            | Self::RepairStopped
            | Self::JobFailed
            | Self::JobMissed
            | Self::RunbooksUnusable
            | Self::DeadHostUnfenced
            | Self::DeadHostServing
            | Self::BackupMissing
            | Self::BackupOld
            | Self::BackupInFuture
            | Self::BackupLacksFiles
            | Self::FollowerBehind
            | Self::ChainMismatch
            | Self::BackupStoreUnavailable
            | Self::BackupStoreNearlyFull
            | Self::BackupAccessDenied
            | Self::SpareCannotJoin
            | Self::OffSiteSyncFailed
            | Self::OffSiteCopyMissing
            | Self::OffSiteCopyOld
            | Self::RehearsalFailed
            | Self::RehearsalOld => Effect::None,
        }
    }
}
