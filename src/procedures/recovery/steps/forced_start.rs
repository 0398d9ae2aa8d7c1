//! The settings with which etcd is started once, to form a single-member cluster.

use serde::Serialize;

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct ForcedSettings {
    force_new_cluster: &'static str,
    heartbeat_interval: &'static str,
    election_timeout: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    snapshot_count: Option<&'static str>,
}

impl ForcedSettings {
    /// With these timeouts, a single member elects itself in a tenth of a second instead of one or two.
    const FAST_ELECTION: Self =
        Self { force_new_cluster: "true", heartbeat_interval: "10", election_timeout: "100", snapshot_count: None };

    /// After a Raft snapshot, joining members receive the database instead of the WAL, which costs each 7 s (3.5.35).
    pub(super) const WITH_SNAPSHOT: Self = Self { snapshot_count: Some("1"), ..Self::FAST_ELECTION };

    /// Forces a Raft snapshot if a member that joins by replaying the WAL would silently lack data.
    ///
    /// etcd writes the commit index to the WAL only with the next entry, so the WAL of a killed member may be behind
    /// its database. A forced start truncates the WAL there (seen up to 3.5.16). A raised revision is not in the WAL
    /// either.
    ///
    /// If the survivor's WAL has requests that its database lacks, etcd must apply them first, so the revision is
    /// raised during one more restart.
    pub(super) fn choose(wal_may_be_short: bool, is_raised: bool) -> Self {
        if wal_may_be_short || is_raised { Self::WITH_SNAPSHOT } else { Self::FAST_ELECTION }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn snapshot_is_forced_if_the_wal_may_lack_part_of_the_database() {
        let fast = json!({"force-new-cluster": "true", "heartbeat-interval": "10", "election-timeout": "100"});
        assert_eq!(json!(ForcedSettings::choose(false, false)), fast);
        assert_eq!(json!(ForcedSettings::choose(true, false))["snapshot-count"], "1");
        assert_eq!(json!(ForcedSettings::choose(false, true))["snapshot-count"], "1");
    }
}
