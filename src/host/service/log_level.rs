//! The log level that a service configures, and whether a running etcd can change it.

use super::ServiceState;
use crate::cluster::version::Version;

/// Why the level cannot be set while this etcd runs.
pub(crate) fn explain_fixed_level(service: &ServiceState) -> Option<String> {
    if service.software.version.is_some_and(Version::log_level_needs_restart) {
        return Some("since etcd 3.5 the level is read at start only: use service.override".to_owned());
    }
    if let Some(version) = service.software.version.filter(|version| !version.has_log_level_api()) {
        return Some(format!("etcdops cannot set the log level of etcd {version}: it needs 2.2 or newer"));
    }
    (service.setting("logger") == Some("zap")).then(|| {
        "etcd runs with `logger=zap`: it would return 204 and do nothing; restart it with the level set".to_owned()
    })
}

/// The level by the name that the logger of these versions knows. It refuses newer names.
pub(crate) fn to_legacy_level(level: &str) -> String {
    let level = level.to_ascii_uppercase();
    match level.as_str() {
        "WARN" => "WARNING".to_owned(),
        "DPANIC" | "PANIC" | "FATAL" => "CRITICAL".to_owned(),
        _ => level,
    }
}

/// The level that the unit configures, by the name that a running etcd accepts.
pub fn configured_legacy_level(service: &ServiceState) -> String {
    to_legacy_level(&configured_level(service))
}

/// The level that the unit configures, upper-case.
pub fn configured_level(service: &ServiceState) -> String {
    let set = |key: &str| service.setting(key).map(str::to_ascii_uppercase);
    if set("debug").is_some_and(|value| value == "TRUE") {
        return "DEBUG".to_owned();
    }
    set("log-level").unwrap_or_else(|| "INFO".to_owned())
}
