//! The stable codes of the problems that `health` reports. `docs/reference/problem-codes.md` is generated from them.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;

use crate::base::suggest::closest_match;

/// Defines the enum together with the list of its variants, so that the list is always complete.
macro_rules! codes {
    ($($area:literal { $($variant:ident: $meaning:literal,)* })*) => {
        /// Identifies a kind of problem in output, in kebab case. Monitoring depends on these names, so a released code is
        /// never renamed.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Code {
            $($($variant,)*)*
        }

        impl Code {
            pub const ALL: &[Self] = &[$($(Self::$variant,)*)*];

            /// The heading under which the docs list it.
            pub const fn area(self) -> &'static str {
                match self {
                    $($(Self::$variant)|* => $area,)*
                }
            }

            /// The meaning in Markdown.
            pub const fn meaning(self) -> &'static str {
                match self {
                    $($(Self::$variant => $meaning,)*)*
                }
            }
        }
    };
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl FromStr for Code {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names: Vec<String> = Self::ALL.iter().map(ToString::to_string).collect();
        if let Some(index) = names.iter().position(|name| name == text) {
            return Ok(Self::ALL[index]);
        }

        Err(match closest_match(text, names.iter().map(String::as_str)) {
            Some(near) => format!("unknown problem code; did you mean `{near}`?"),
            None => "unknown problem code; `etcdops health -o json` shows the code of each problem".to_owned(),
        })
    }
}

codes! {
    "Quorum" {
        QuorumLost: "Too few voters are healthy.",
        MajorityUnreachable: "Only a minority responds. The others may still serve.",
        PeerAddressesChanged: "Members look for each other at addresses that their hosts no longer have.",
        QuorumReadFailed: "A leader is known, but no linearizable read succeeded.",
        QuorumUnverified: "The credentials do not allow the read that verifies quorum.",
        ClusterUnreachable: "No member could be queried.",
        NoEndpoints: "No endpoint is configured.",
    }
    "Connections" {
        NameNotResolved: "The name of an endpoint does not resolve.",
        AuthenticationFailed: "etcd requires credentials, or rejects the given ones. See [Reset a lost root password](recovery.md#reset-a-lost-root-password). With `api: ssh`, also a failed [SSH login](../guide/logins.md#if-a-login-fails).",
        AuthenticationDisabled: "An etcd user is configured, but authentication is disabled, as after `recover --disable-auth`.",
        TlsFailed: "The TLS handshake with a member failed.",
        NotEtcd: "Another server responds at the endpoint.",
        StrayEndpoint: "A configured endpoint, or a pod of the StatefulSet, belongs to no member.",
        DuplicateCluster: "Two entries of the inventory reach the same cluster. Only `health --all` reports it.",
        GrpcProxy: "An endpoint is a grpc-proxy, which hides the members.",
        HostUnreachable: "A host could not be queried over SSH.",
        PeerLinkDown: "A member cannot reach the peer port of another member.",
        MemberIsolated: "A member runs on its open peer connections, and could not open new ones after a restart.",
        PeerUrlWrong: "A member does not listen at its registered peer URL.",
        ClientUrlWrong: "A member advertises a client URL that clients cannot use.",
        ApiServerEndpointsStale: "The `--etcd-servers` of a Kubernetes API server has a URL that is no member and accepts no connection.",
    }
    "Members" {
        MemberUnreachable: "A member does not respond, and the cause is unknown.",
        MemberOutOfReach: "A member is connected to its peers, but is [unreachable from this machine](health.md#proxies-and-load-balancers).",
        MemberUnhealthy: "A member runs but reports an error, or has no leader.",
        MemberStopped: "The service of a member is stopped.",
        MemberFenced: "The service of a member is fenced.",
        MemberCannotStart: "A fault on the host, such as a full disk, stops etcd. Its data is intact.",
        MemberCrashLoop: "The service of a member restarts repeatedly.",
        MemberDatabaseCorrupt: "etcd exited because its database is corrupt.",
        MemberDataLost: "The data directory of a member is empty or unusable.",
        MemberNotInstalled: "The host of a member has no etcd, as after `kubeadm reset` or a rebuild.",
        MemberRemoved: "A member was removed from the cluster, and its host still has its data.",
        MemberUnstarted: "A member was added but has never started.",
        MemberBehind: "A member is more than 5000 Raft entries behind the leader.",
        MemberSlow: "A member took 1.5 s or more to respond, and ten times as long as every other member.",
        MemberRestarted: "systemd has restarted a member after a crash or a kill since the last check.",
        FrequentElections: "The cluster held four or more elections since the last check.",
        FsyncSlow: "A WAL fsync of a member takes 250 ms or more on average.",
        FileDescriptorsLow: "A member is near its limit of open files, or accepts no more clients.",
        MemberNotInInventory: "A member runs on a host that is not in the inventory.",
        MemberListsDiffer: "Members report different member lists.",
        EvenVoterCount: "The number of voters is even.",
        LearnerNotPromoted: "A healthy learner has not been promoted.",
        SplitBrain: "Two sides accept writes, or a member or host serves a separate cluster.",
        ForeignCluster: "An endpoint belongs to another cluster.",
        UnconfiguredEtcd: "A spare host runs an empty etcd that its package started.",
    }
    "Data" {
        DatabaseFull: "The database has reached its quota, or the NOSPACE alarm is raised.",
        DatabaseNearlyFull: "The database uses more than 80% of its quota.",
        NeverCompacted: "Old revisions fill a database of at least 100 MiB or a quarter of its quota, and nothing compacts them.",
        AlarmCorrupt: "The CORRUPT alarm is raised, and the faulty member is unknown.",
        AlarmStale: "An alarm is still raised although its cause is gone.",
        AlarmOther: "An alarm other than NOSPACE or CORRUPT is raised.",
        AlarmsUnknown: "This etcd version does not report its alarms.",
        WriteFailed: "The test write of `--try-write` failed or timed out.",
        DataDiffers: "Members have different data.",
        RevisionDecreased: "The revision is lower than the last one seen.",
        RevisionRecovered: "The revision had decreased, and the data may have been restored since.",
        KeysLost: "All or nearly all keys without a lease are gone. Run [`etcdops history`](../guide/undo.md) before the next compaction.",
        ClusterIdChanged: "The cluster ID differs from the one last seen.",
        MembersRemoved: "Members were removed, and not by a known run of etcdops.",
        MembersLost: "Only one member is left, as after `force-new-cluster`.",
    }
    "Versions" {
        VersionsDiffer: "Members run different etcd versions.",
        DowngradeInProgress: "A downgrade has not finished.",
        VersionLimited: "Some commands refuse this [version of etcd](../guide/upgrades.md#supported-versions), or need `--accept`.",
        StaleMemberStore: "An upgrade to 3.6 from this version may bring back removed members.",
        V2Data: "The v2 store has users, roles, or keys that its API does not serve. Snapshots lack them.",
        V2RequestsInWal: "The WAL has v2 requests, which keep etcd 3.6 from starting.",
    }
    "Hosts" {
        NextStartUnsafe: "The next start of etcd would fail or change the cluster.",
        DataFilesLost: "etcd runs on deleted, replaced or hidden files. A restart would lose its data.",
        DataNotPersistent: "The data or WAL directory would be empty or missing after a reboot.",
        ServiceNotEnabled: "A running member would not start at boot.",
        ServiceNotReady: "A member serves, but its unit does not become active.",
        HostToolsMissing: "A [system tool](../platforms/supported-setups.md#host-requirements) on a host is missing or too old.",
        SpareCannotJoin: "A spare host has another etcd version than the voters, or a peer URL with the wrong scheme.",
        MemberOutsideUnit: "etcd was started by hand, and its unit is stopped.",
        SettingsDiffer: "A setting that clients notice differs between members.",
        InventoryMismatch: "A host's SSH address or [service](../platforms/systemd.md) in the inventory points to the wrong etcd.",
        ClockSkew: "The clock of a host differs from the others by more than 5 s, or that of this machine by more than 60 s.",
        ClockBreaksTls: "A clock is so wrong that valid certificates are rejected.",
        DiskNearlyFull: "The data or WAL disk has little space or few inodes left.",
        DefragLeftover: "A failed defragmentation left a temporary file.",
        SnapshotLeftover: "Interrupted snapshot transfers left temporary files.",
        OldData: "Earlier runs left old data directories.",
        CertificateExpiring: "A certificate expires soon.",
        CertificateExpired: "A certificate has expired.",
        CertificateNotYetValid: "A certificate is not valid yet, or clocks differ.",
        CertificateChainInvalid: "Clients cannot connect, because a CA has expired or the chain breaks a rule of X.509.",
        ClientCertificateExpired: "On a Kubernetes node, a client certificate of etcd's CA has expired.",
    }
    "Runs" {
        RunUnfinished: "A run is in progress or has not finished.",
        RunMarkerStale: "A finished run left its marker on a host.",
        HostFenced: "A fence keeps etcd from starting on a host.",
        HostFrozen: "Configuration management is frozen on a host.",
        OverrideActive: "A temporary override of etcd's settings is in effect.",
        OverrideRevertFailed: "The timer that reverts an override has given up.",
        RepairStopped: "[Automatic repair](../guide/repair.md#when-repair-stops) has stopped after a failed or repeated repair.",
        JobFailed: "The last run of a [scheduled job](../guide/team.md#monitor-scheduled-jobs) failed.",
        JobMissed: "A scheduled job has not run for two of its intervals.",
        RunbooksUnusable: "The team's [runbook directory](../guide/hooks.md#share-runbooks) is missing or untrusted.",
        DeadHostUnfenced: "A host is not fenced because it was declared dead or was removed while unreachable.",
        DeadHostServing: "A host that was declared dead serves stale data.",
    }
    "Backups" {
        BackupMissing: "There is no verified backup.",
        BackupOld: "The newest verified backup is at least 25 hours old.",
        BackupInFuture: "A backup is dated in the future.",
        BackupLacksFiles: "The newest backup lacks [host files](backups.md#host-files) that `backups.files` asks for.",
        FollowerBehind: "The [continuous backup](../guide/continuous-backup.md#monitor-it) lacks the last minute, or its off-site copy the last 5 minutes.",
        ChainMismatch: "The stored changes of a backup give [other keys than the next backup](../guide/continuous-backup.md#monitor-it).",
        BackupStoreUnavailable: "The backup store cannot be read.",
        BackupStoreNearlyFull: "The disk of the backup store has [too little space](backups.md#disk-space) for the next backups.",
        BackupAccessDenied: "The inventory's etcd user cannot take snapshots, and no backup was taken since [authentication was enabled](../guide/certificates.md#enable-authentication).",
        OffSiteSyncFailed: "The last copy to off-site storage failed.",
        OffSiteCopyMissing: "No backup has been copied to off-site storage.",
        OffSiteCopyOld: "The newest off-site copy is at least 25 hours old.",
        RehearsalFailed: "The last recovery rehearsal failed.",
        RehearsalOld: "The last recovery rehearsal was more than 40 days ago.",
    }
}
