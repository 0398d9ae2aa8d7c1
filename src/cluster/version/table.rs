//! What each version of etcd can do, and how far etcdops supports it.
//!
//! Other code asks this table instead of comparing a version with a number. The exceptions are the tables of etcd's
//! settings in `host::settings`, and the rules between two versions of an upgrade.

use super::Version;
use crate::base::hint::{Hint, etcdops};

pub const V3_0: Version = Version::new(3, 0, 0);
pub const V3_3: Version = Version::new(3, 3, 0);
pub const V3_4: Version = Version::new(3, 4, 0);
pub const V3_5: Version = Version::new(3, 5, 0);
pub const V3_6: Version = Version::new(3, 6, 0);
pub const V3_7: Version = Version::new(3, 7, 0);

/// The releases that the tests run on, oldest first. `repo::versions` compares them with the lab and the manual.
pub const TESTED: &[Version] = &[
    Version::new(2, 0, 5),
    Version::new(2, 3, 8),
    v3(1, 16),
    v3(2, 21),
    v3(3, 25),
    v3(4, 23),
    v3(5, 16),
    v3(5, 30),
    v3(5, 35),
    v3(5, 37),
    v3(6, 16),
    v3(6, 18),
    v3(7, 3),
    v3(7, 5),
];

/// The name with which `--accept` allows a change on a version that is [`Support::Untested`].
pub const UNTESTED_VERSION: &str = "untested_version";
pub const IS_TESTED: &str = "etcdops was tested with the minor version of etcd that it changes or installs";

/// The page with the upgrade path from every version.
const MANUAL: &str = "docs/guide/upgrades.md";

/// How far etcdops supports a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    /// etcd 2. See [`works_on_etcd_2`].
    HttpOnly,
    /// Everything that needs neither a leadership transfer nor hashes.
    Limited,
    Full,
    /// Queries and backups work. Other changes need `--accept`.
    Untested,
}

impl Version {
    pub fn support(self) -> Support {
        if !self.has_v3_api() {
            Support::HttpOnly
        } else if TESTED.iter().all(|tested| tested.series() != self.series()) {
            Support::Untested
        } else if self.can_transfer_leadership() && self.can_hash_keys() {
            Support::Full
        } else {
            Support::Limited
        }
    }
}

/// Whether a command, such as `debug-log on`, may run against etcd 2. Besides the three that use its HTTP API, these are
/// the commands that only deal with the inventory, the hosts' logs and the records of runs.
pub fn works_on_etcd_2(command: &str) -> bool {
    let name = command.split(' ').next().unwrap_or_default();
    matches!(name, "health" | "members" | "debug-log" | "init" | "config" | "logs" | "runs" | "resume")
}

/// Why most commands refuse this release of etcd 2.
pub fn describe_etcd_2_limit(version: Version) -> String {
    format!("etcd {version} has no v3 API. Only health, members, debug-log and logs work.")
}

/// The upgrade path from a release of etcd 2 to a fully supported version.
pub fn describe_etcd_2_upgrade(version: Version) -> Hint {
    let mut path: Vec<String> = (version.minor.saturating_add(1)..=3).map(|minor| format!("2.{minor}")).collect();
    path.push("3.0".to_owned());

    Hint::text(format!("Upgrade etcd by hand to {} and 3.1, as {MANUAL} describes.", path.join(", ")))
        .line(Hint::when("Then", etcdops("upgrade").args(["--to", "3.5"])))
}

const fn v3(minor: u16, patch: u16) -> Version {
    Version::new(3, minor, patch)
}

/// Defines a method of [`Version`] for each row, which is true within any of the row's ranges.
macro_rules! table {
    ($($(#[$doc:meta])* $name:ident: $($range:expr),+;)*) => {
        impl Version {
            $(
                $(#[$doc])*
                pub fn $name(self) -> bool {
                    $(($range).contains(&self))||+
                }
            )*
        }
    };
}

table! {
    // The API

    /// It serves gRPC, and has a database with revisions, a quota and alarms.
    has_v3_api: V3_0..;
    has_v2_api: ..V3_6;
    can_transfer_leadership: V3_3..;
    /// It hashes its keys at a revision, so that members can be compared.
    can_hash_keys: V3_3..;
    has_nested_transactions: V3_3..;
    has_learners: V3_4..;
    /// The status has the alarms, the applied index and the size in use.
    has_detailed_status: V3_4..;
    reports_quota: V3_6..;
    reports_downgrade: V3_6..;
    /// Early releases of 3.3 lack the metric of active peers.
    reports_active_peers: V3_4..;
    /// Moving leadership, compacting and disarming alarms require the root role.
    restricts_maintenance: v3(4, 42)..V3_5, v3(5, 28)..V3_6, v3(6, 9)..;

    // Membership

    has_pre_vote: V3_4..;
    enables_pre_vote: V3_5..;
    /// An add needs a healthy quorum of the enlarged cluster, not every voter.
    add_needs_only_quorum: v3(5, 30)..V3_6, v3(6, 11)..;
    /// An update of a learner's URLs also makes it a voter, without a message.
    promotes_updated_learners: ..v3(5, 31), V3_6..v3(6, 12);
    /// It does not save a learner's promotion in the store from which 3.6 reads its members.
    forgets_promotions: v3(5, 1)..v3(5, 20);
    /// The store from which 3.6 reads its members may still contain members that were removed.
    keeps_zombies: V3_5..v3(5, 26);
    has_discovery_srv_name: V3_4..;
    /// It finds members through DNS only if their peer URLs use TLS.
    discovers_only_tls_peers: V3_4..V3_5;

    // Settings and logs

    /// The log level is fixed at start.
    log_level_needs_restart: V3_5..;
    /// `PUT /config/local/log` sets the log level.
    has_log_level_api: Self::new(2, 2, 0)..V3_5;
    has_log_outputs: V3_4..;
    has_capnslog: ..V3_5;
    /// It reads `ETCD_CONFIG_FILE`.
    reads_config_variable: V3_4..;
    /// It does not start if a flag and a variable define the same setting.
    rejects_duplicate_settings: V3_4..;
    /// It starts on 64-bit ARM without [`super::ALLOW_ARM64`].
    supports_arm64: V3_5..;

    // TLS

    /// `certs enable` was tested with it.
    can_enable_tls: V3_3..;
    /// One port serves plain and TLS clients. Earlier releases have a race at each start, after which the TLS server may
    /// get the plain gRPC connections (etcd pull request 15509). 3.4.23 lost it in 11 of 20 starts.
    can_share_client_port: v3(4, 25)..V3_5, v3(5, 8)..;

    // Data and tools

    /// It starts from a `*.snap` file. Later versions take the last Raft snapshot from the WAL, and 3.8 writes no such file.
    needs_snap_files: ..V3_7;
    /// It starts with the v2 requests in its WAL that etcd itself has made. See `has_v2_api` for those of clients.
    replays_own_v2_requests: ..V3_7;
    /// An older etcd refuses data with this storage version.
    has_strict_storage_version: V3_7..;
    /// A restore can raise the revision.
    restore_can_bump: v3(4, 27)..V3_5, v3(5, 10)..;
    has_etcdutl: V3_5..;
    etcdctl_can_restore: V3_0..V3_6;
    /// etcdctl uses the v2 API without `ETCDCTL_API=3`.
    etcdctl_defaults_to_v2: ..V3_4;
    /// The output of `etcdctl backup` keeps the IDs of member and cluster, but not the other members. If these return, they
    /// take over the restored cluster (seen with 3.5.16 and 3.5.35).
    v2_backup_keeps_ids: V3_5..;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn support_depends_on_the_minor_version() {
        for (text, support) in [
            ("2.2.1", Support::HttpOnly),
            ("3.0.17", Support::Untested),
            ("3.1.0", Support::Limited),
            ("3.2.32", Support::Limited),
            ("3.3.0", Support::Full),
            ("3.7.99", Support::Full),
            ("3.8.0-alpha.0", Support::Untested),
            ("4.3.0", Support::Untested),
        ] {
            assert_eq!(text.parse::<Version>().unwrap().support(), support, "{text}");
        }
    }

    #[test]
    fn the_upgrade_from_etcd_2_skips_no_minor_version() {
        let path = |minor| describe_etcd_2_upgrade(Version::new(2, minor, 1)).to_string();
        assert!(path(0).contains("to 2.1, 2.2, 2.3, 3.0 and 3.1,"), "{}", path(0));
        assert!(path(3).contains("to 3.0 and 3.1,"), "{}", path(3));
    }
}
