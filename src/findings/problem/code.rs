//! The stable codes of problems.

use serde::Serialize;

/// Defines the enum together with the list of its variants, so that the list is always complete.
macro_rules! codes {
    ($($variant:ident,)*) => {
        /// Identifies a kind of problem in JSON output, in kebab case. Monitoring depends on these names, so a released
        /// code is never renamed. `docs/health.md` has the meaning of each code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Code {
            $($variant,)*
        }

        impl Code {
            pub const ALL: &[Self] = &[$(Self::$variant,)*];
        }
    };
}

codes! {
    // Quorum
    QuorumLost,
    MajorityUnreachable,
    PeerAddressesChanged,
    QuorumReadFailed,
    QuorumUnverified,
    ClusterUnreachable,
    NoEndpoints,
    // Connections
    NameNotResolved,
    AuthenticationFailed,
    AuthenticationDisabled,
    TlsFailed,
    NotEtcd,
    StrayEndpoint,
    GrpcProxy,
    HostUnreachable,
    PeerLinkDown,
    MemberIsolated,
    PeerUrlWrong,
    ClientUrlWrong,
    // Members
    MemberUnreachable,
    MemberUnhealthy,
    MemberStopped,
    MemberFenced,
    MemberCannotStart,
    MemberCrashLoop,
    MemberDatabaseCorrupt,
    MemberDataLost,
    MemberNotInstalled,
    MemberRemoved,
    MemberUnstarted,
    MemberBehind,
    MemberSlow,
    MemberRestarted,
    FrequentElections,
    FsyncSlow,
    FileDescriptorsLow,
    MemberNotInInventory,
    MemberListsDiffer,
    EvenVoterCount,
    LearnerNotPromoted,
    SplitBrain,
    ForeignCluster,
    UnconfiguredEtcd,
    // Data
    DatabaseFull,
    DatabaseNearlyFull,
    NeverCompacted,
    AlarmCorrupt,
    AlarmStale,
    AlarmOther,
    AlarmsUnknown,
    WriteFailed,
    DataDiffers,
    RevisionDecreased,
    RevisionRecovered,
    KeysLost,
    ClusterIdChanged,
    MembersRemoved,
    MembersLost,
    // Versions
    VersionsDiffer,
    DowngradeInProgress,
    StaleMemberStore,
    V2Data,
    V2RequestsInWal,
    // Hosts
    NextStartUnsafe,
    DataFilesLost,
    DataNotPersistent,
    ServiceNotEnabled,
    MemberOutsideUnit,
    SettingsDiffer,
    InventoryMismatch,
    DiskNearlyFull,
    DefragLeftover,
    OldData,
    CertificateExpiring,
    CertificateExpired,
    CertificateNotYetValid,
    CertificateChainInvalid,
    ClientCertificateExpired,
    // Runs
    RunUnfinished,
    RunMarkerStale,
    HostFenced,
    HostFrozen,
    OverrideActive,
    OverrideRevertFailed,
    DeadHostUnfenced,
    DeadHostServing,
    // Backups
    BackupMissing,
    BackupOld,
    BackupInFuture,
    BackupStoreUnavailable,
    OffSiteSyncFailed,
    OffSiteCopyMissing,
    OffSiteCopyOld,
    RehearsalFailed,
    RehearsalOld,
}
