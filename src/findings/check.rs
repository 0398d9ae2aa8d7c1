//! The list of health checks.

use serde::Serialize;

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
