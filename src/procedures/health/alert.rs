//! Findings that replace the verdict in the headline, because they matter more than the number of healthy members.

use super::writes::TEST_WRITE_FAILED;

/// Why a cluster with quorum needs attention now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Alert {
    /// With the reason.
    RefusesWrites(String),
    /// Into this number of single-member clusters.
    SplitInto(usize),
    /// These hosts or endpoints serve a separate cluster.
    SplitOff(Vec<String>),
    /// Several leaders serve under one cluster ID.
    Forked,
    ClusterChanged,
    DataLost,
    MembersLost,
    DataDiffers,
    ClientCertificateExpired,
    ApiServerCutOff,
    ChainRejected,
    /// A recovery has replaced the cluster or holds its members, and has not finished.
    PartlyRecovered,
}

impl Alert {
    /// The text after the cluster name in the headline.
    pub fn predicate(&self) -> String {
        match self {
            // Smaller writes, and writes through other members, may still succeed.
            Self::RefusesWrites(reason) if reason == TEST_WRITE_FAILED => "failed a test write".to_owned(),
            Self::RefusesWrites(reason) => format!("refuses all writes ({reason})"),
            Self::SplitInto(clusters) => format!("is split into {clusters} clusters"),
            Self::SplitOff(_) | Self::Forked => "is split".to_owned(),
            Self::ClusterChanged => "has a different cluster ID".to_owned(),
            Self::DataLost => "has lost data".to_owned(),
            Self::MembersLost => "has lost members".to_owned(),
            Self::DataDiffers => "has inconsistent data".to_owned(),
            Self::ClientCertificateExpired => "has an expired client certificate".to_owned(),
            Self::ApiServerCutOff => "is unreachable from an API server".to_owned(),
            Self::ChainRejected => "has an invalid certificate chain".to_owned(),
            Self::PartlyRecovered => "is only partly recovered".to_owned(),
        }
    }

    /// The state in `-o nagios`. Monitoring may match these words, so they do not change.
    pub fn for_monitoring(&self) -> String {
        match self {
            Self::RefusesWrites(reason) => format!("refuses all writes: {reason}"),
            Self::SplitInto(clusters) => format!("split into {clusters} clusters of one"),
            Self::SplitOff(places) => format!("split: {} on its own", places.join(", ")),
            Self::Forked => "split: more than one leader".to_owned(),
            Self::ClusterChanged => "not the cluster that it was".to_owned(),
            Self::DataLost => "data lost".to_owned(),
            Self::MembersLost => "members lost".to_owned(),
            Self::DataDiffers => "members hold different data".to_owned(),
            Self::ClientCertificateExpired => "client certificate expired".to_owned(),
            Self::ApiServerCutOff => "API server without a member".to_owned(),
            Self::ChainRejected => "certificate chain invalid".to_owned(),
            Self::PartlyRecovered => "recovery unfinished".to_owned(),
        }
    }
}
