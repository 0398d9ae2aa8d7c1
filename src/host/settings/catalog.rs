//! The settings of etcd 3.1 to 3.7: their types, their defaults, and the versions that have them.

use super::Setting;
use super::value::Kind::{self, Bool, Choice, Duration, Integer, List, Milliseconds, Retention, Size, Text, Urls};
use crate::cluster::version::Version;

/// A setting that all members can share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownSetting {
    pub name: &'static str,
    pub kind: Kind,
    default: &'static str,
    /// The first and the last minor version of etcd 3 that have it. A patch release may be needed.
    since: u16,
    until: u16,
}

const fn since(since: u16, name: &'static str, kind: Kind, default: &'static str) -> KnownSetting {
    between(since, u16::MAX, name, kind, default)
}

const fn between(since: u16, until: u16, name: &'static str, kind: Kind, default: &'static str) -> KnownSetting {
    KnownSetting { name, kind, default, since, until }
}

const COUNT: Kind = Integer(0, 0xffff_ffff);
const POSITIVE: Kind = Integer(1, 0xffff_ffff);
const FREELIST: Kind = Choice(&["array", "map"]);
const TLS_VERSION: Kind = Choice(&["TLS1.2", "TLS1.3"]);

pub const ALL: &[KnownSetting] = &[
    since(2, "auth-token", Text, "simple"),
    since(3, "auth-token-ttl", POSITIVE, "300"),
    since(3, "auto-compaction-mode", Choice(&["periodic", "revision"]), "periodic"),
    since(1, "auto-compaction-retention", Retention, "0"),
    since(4, "backend-batch-interval", Duration, "0"),
    since(4, "backend-batch-limit", COUNT, "0"),
    since(5, "backend-bbolt-freelist-type", FREELIST, "map"),
    since(4, "bcrypt-cost", Integer(4, 31), "10"),
    since(6, "bootstrap-defrag-threshold-megabytes", COUNT, "0"),
    since(3, "cipher-suites", List, ""),
    since(4, "client-cert-allowed-hostname", Text, ""),
    since(1, "client-cert-auth", Bool, "false"),
    since(3, "client-crl-file", Text, ""),
    since(6, "compact-hash-check-time", Duration, "1m"),
    since(6, "compaction-batch-limit", POSITIVE, "1000"),
    since(6, "compaction-sleep-interval", Duration, "10ms"),
    since(6, "corrupt-check-time", Duration, "0"),
    since(1, "cors", Text, ""),
    between(1, 4, "debug", Bool, "false"),
    since(6, "distributed-tracing-address", Text, "localhost:4317"),
    since(6, "distributed-tracing-instance-id", Text, ""),
    since(6, "distributed-tracing-sampling-rate", Integer(0, 1_000_000), "0"),
    since(6, "distributed-tracing-service-name", Text, "etcd"),
    since(6, "downgrade-check-time", Duration, "5s"),
    since(1, "election-timeout", Milliseconds, "1000"),
    since(6, "enable-distributed-tracing", Bool, "false"),
    since(4, "enable-grpc-gateway", Bool, "true"),
    since(5, "enable-log-rotation", Bool, "false"),
    since(1, "enable-pprof", Bool, "false"),
    between(2, 5, "enable-v2", Bool, "false"),
    between(4, 4, "experimental-backend-bbolt-freelist-type", FREELIST, "array"),
    between(5, 6, "experimental-bootstrap-defrag-threshold-megabytes", COUNT, "0"),
    between(5, 6, "experimental-compact-hash-check-enabled", Bool, "false"),
    between(5, 6, "experimental-compact-hash-check-time", Duration, "1m"),
    between(4, 6, "experimental-compaction-batch-limit", POSITIVE, "1000"),
    between(4, 6, "experimental-compaction-sleep-interval", Duration, "10ms"),
    between(3, 6, "experimental-corrupt-check-time", Duration, "0"),
    between(5, 6, "experimental-distributed-tracing-address", Text, "localhost:4317"),
    between(5, 6, "experimental-distributed-tracing-instance-id", Text, ""),
    between(5, 6, "experimental-distributed-tracing-sampling-rate", Integer(0, 1_000_000), "0"),
    between(5, 6, "experimental-distributed-tracing-service-name", Text, "etcd"),
    between(5, 6, "experimental-downgrade-check-time", Duration, "5s"),
    between(5, 6, "experimental-enable-distributed-tracing", Bool, "false"),
    between(4, 6, "experimental-enable-lease-checkpoint", Bool, "false"),
    between(4, 6, "experimental-enable-lease-checkpoint-persist", Bool, "false"),
    between(3, 5, "experimental-enable-v2v3", Text, ""),
    between(3, 6, "experimental-initial-corrupt-check", Bool, "false"),
    between(5, 6, "experimental-memory-mlock", Bool, "false"),
    between(5, 6, "experimental-snapshot-catchup-entries", COUNT, "5000"),
    between(5, 6, "experimental-stop-grpc-service-on-defrag", Bool, "false"),
    between(5, 6, "experimental-txn-mode-write-with-shared-buffer", Bool, "true"),
    between(4, 6, "experimental-warning-apply-duration", Duration, "100ms"),
    between(6, 6, "experimental-warning-unary-request-duration", Duration, "300ms"),
    between(4, 6, "experimental-watch-progress-notify-interval", Duration, "10m"),
    since(6, "feature-gates", Text, ""),
    since(2, "grpc-keepalive-interval", Duration, "2h"),
    since(2, "grpc-keepalive-min-time", Duration, "5s"),
    since(2, "grpc-keepalive-timeout", Duration, "20s"),
    since(1, "heartbeat-interval", Milliseconds, "100"),
    since(4, "host-whitelist", Text, "*"),
    since(1, "initial-election-tick-advance", Bool, "true"),
    since(3, "listen-metrics-urls", Urls, ""),
    since(6, "log-format", Choice(&["json", "console"]), "json"),
    since(4, "log-level", Choice(&["debug", "info", "warn", "error", "panic", "fatal"]), "info"),
    between(1, 4, "log-output", Text, "default"),
    since(4, "log-outputs", List, "default"),
    between(1, 4, "log-package-levels", Text, ""),
    since(5, "log-rotation-config-json", Text, ""),
    since(4, "logger", Choice(&["zap", "capnslog"]), "zap"),
    since(4, "max-concurrent-streams", POSITIVE, "4294967295"),
    since(6, "max-learners", COUNT, "1"),
    since(2, "max-request-bytes", Size, "1572864"),
    since(1, "max-snapshots", COUNT, "5"),
    since(3, "max-txn-ops", POSITIVE, "128"),
    since(1, "max-wals", COUNT, "5"),
    since(6, "memory-mlock", Bool, "false"),
    since(1, "metrics", Choice(&["basic", "extensive"]), "basic"),
    since(1, "peer-client-cert-auth", Bool, "false"),
    since(4, "pre-vote", Bool, "true"),
    since(1, "quota-backend-bytes", Size, "2147483648"),
    since(5, "raft-read-timeout", Duration, "5s"),
    since(5, "raft-write-timeout", Duration, "5s"),
    since(5, "self-signed-cert-validity", POSITIVE, "1"),
    since(6, "snapshot-catchup-entries", COUNT, "5000"),
    since(1, "snapshot-count", COUNT, "10000"),
    since(5, "socket-reuse-address", Bool, "false"),
    since(5, "socket-reuse-port", Bool, "false"),
    since(1, "strict-reconfig-check", Bool, "true"),
    since(4, "tls-max-version", TLS_VERSION, ""),
    since(4, "tls-min-version", TLS_VERSION, "TLS1.2"),
    since(4, "unsafe-no-fsync", Bool, "false"),
    since(5, "v2-deprecation", Text, "write-only"),
    since(6, "warning-apply-duration", Duration, "100ms"),
    since(6, "warning-unary-request-duration", Duration, "300ms"),
    since(6, "watch-progress-notify-interval", Duration, "10m"),
];

/// Flags that etcd ignores as top-level keys of its configuration file.
pub const NOT_IN_FILE: [&str; 6] = [
    "client-cert-allowed-hostname",
    "client-crl-file",
    "raft-read-timeout",
    "raft-write-timeout",
    "socket-reuse-address",
    "socket-reuse-port",
];

pub fn find(name: &str) -> Option<&'static KnownSetting> {
    ALL.iter().find(|known| known.name == name)
}

/// The type of a setting. An unknown setting is text.
pub fn kind_of(name: &str) -> Kind {
    match (name, find_structural(name)) {
        ("auto-tls" | "peer-auto-tls" | "force-new-cluster", _) => Bool,
        ("initial-cluster-state", _) => Choice(&["new", "existing"]),
        (_, Some(Structural::PeerUrls | Structural::ClientUrls)) => Urls,
        _ => find(name).map_or(Text, |known| known.kind),
    }
}

/// The form that etcd expects, if it would exit because of this value.
pub fn find_expected_form(name: &str, setting: &Setting) -> Option<String> {
    let kind = kind_of(name);
    let is_tolerated = match name {
        "log-level" => {
            kind.parse(&setting.value).is_ok() || ["warning", "dpanic"].contains(&setting.value.to_lowercase().as_str())
        }
        // etcd treats any other word as the default.
        _ => name == "metrics" || kind == FREELIST,
    };
    kind.find_expected_form(setting).filter(|_| !is_tolerated)
}

impl KnownSetting {
    pub fn is_in(&self, version: Version) -> bool {
        ((3, self.since)..=(3, self.until)).contains(&version.series())
    }

    /// The value that this version uses if the setting is absent.
    pub fn default_in(&self, version: Version) -> &'static str {
        match (self.name, version.minor) {
            ("enable-v2", ..=3) => "true",
            ("pre-vote", ..=4) => "false",
            ("logger", ..=4) => "capnslog",
            ("snapshot-count", 2..=5) => "100000",
            ("v2-deprecation", ..=5) => "not-yet",
            _ => self.default,
        }
    }
}

/// What a setting that is not in the catalog defines. Each member may have its own value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Structural {
    Name,
    Directory,
    PeerUrls,
    ClientUrls,
    /// Used only by a member without data.
    Bootstrap,
    ForceNewCluster,
    Certificates,
    /// The peers that a member accepts.
    PeerAccess,
    /// Selects the source of the settings, or what the process does.
    Mode,
}

pub fn find_structural(name: &str) -> Option<Structural> {
    Some(match name {
        "name" => Structural::Name,
        "data-dir" | "wal-dir" => Structural::Directory,
        "initial-advertise-peer-urls" | "listen-peer-urls" => Structural::PeerUrls,
        "advertise-client-urls" | "listen-client-urls" | "listen-client-http-urls" => Structural::ClientUrls,
        "initial-cluster" | "initial-cluster-state" | "initial-cluster-token" => Structural::Bootstrap,
        "force-new-cluster" | "force-new-cluster-bump-amount" => Structural::ForceNewCluster,
        "peer-cert-allowed-cn"
        | "peer-cert-allowed-hostname"
        | "peer-crl-file"
        | "peer-skip-client-san-verification"
        | "experimental-peer-skip-client-san-verification" => Structural::PeerAccess,
        "config-file" | "version" | "help" | "h" => Structural::Mode,
        _ => match (name.strip_prefix("peer-").unwrap_or(name), name.split('-').next()) {
            (
                "auto-tls" | "ca-file" | "trusted-ca-file" | "cert-file" | "key-file" | "client-cert-file"
                | "client-key-file",
                _,
            ) => Structural::Certificates,
            (_, Some("discovery")) => Structural::Bootstrap,
            (_, Some("proxy")) => Structural::Mode,
            _ => return None,
        },
    })
}

/// Whether a value may be printed. Unknown `ETCD_*` variables often hold the passwords of wrapper scripts.
pub fn is_public(name: &str, value: &str) -> bool {
    let is_known = find(name).is_some() || find_structural(name).is_some();
    let is_token =
        name == "initial-cluster-token" || name.starts_with("discovery") && !name.starts_with("discovery-srv");
    let has_credentials = value.contains("://") && value.contains('@');
    is_known && !is_token && !has_credentials
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_catalog_is_sorted_and_its_defaults_are_valid() {
        assert!(ALL.is_sorted_by_key(|known| known.name));
        for known in ALL.iter().filter(|known| !known.default.is_empty()) {
            assert_eq!(known.kind.parse(known.default).as_deref(), Ok(known.default), "{}", known.name);
            assert_eq!(find_structural(known.name), None, "{}", known.name);
        }
    }

    #[test]
    fn secrets_and_unknown_variables_are_not_public() {
        for name in ["discovery-password", "discovery", "initial-cluster-token", "root-password", "opts"] {
            assert!(!is_public(name, "x"), "{name}");
        }
        assert!(!is_public("advertise-client-urls", "https://user:secret@etcd-1:2379"));
        assert!(is_public("auth-token", "simple") && is_public("peer-key-file", "/etc/etcd/peer.key"));
    }
}
