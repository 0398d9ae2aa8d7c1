//! Finds settings that etcd rejects when it starts.

use std::collections::BTreeMap;

use super::{Start, StartFault, name_in_source};
use crate::host::settings::tls::{TlsSide, find_tls_file};
use crate::host::settings::value::Kind;
use crate::host::settings::{Setting, catalog};

type Settings = BTreeMap<String, Setting>;

/// A setting that etcd rejects.
#[derive(PartialEq)]
struct Invalid<'s> {
    key: &'s str,
    reason: String,
}

/// The invalid settings of a running etcd. A setting that it runs with is valid for its version, whatever the rules here say.
pub(super) fn find_faults(start: &Start<'_>) -> Vec<StartFault> {
    if start.running.is_none() {
        return Vec::new();
    }

    let config = start.config;
    let mut next = find_invalid(&config.settings);
    // etcd ignores the variables and file keys of other versions.
    next.retain(|Invalid { key, .. }| {
        catalog::find(key).zip(start.environment.version).is_none_or(|(known, version)| known.is_in(version))
    });

    let accepted = start.running_settings().filter(|_| !next.is_empty()).map_or_default(find_invalid);
    let mut found = Vec::new();
    for invalid in next {
        if accepted.contains(&invalid) || config.find_doubt_about(invalid.key).is_some() {
            continue;
        }
        let Invalid { key, reason } = invalid;
        let message =
            format!("{}={}, but {reason}", name_in_source(config, key), config.value(key).unwrap_or_default());
        found.push(StartFault::fatal(config.locate_setting(key), message, "correct the setting"));
    }

    for (flag, message) in &start.environment.needs.rejected_flags {
        let text = format!("{flag}, which etcd rejects ({message})");
        let place = config.locate_setting(flag.trim_start_matches('-'));
        found.push(StartFault::fatal(place, text, "remove or correct the flag"));
    }

    for pair in config.arguments.windows(2).filter(|pair| matches!(pair[1].as_str(), "true" | "false")) {
        if let Some(key) = pair[0].strip_prefix("--").filter(|key| catalog::kind_of(key) == Kind::Bool) {
            let message = format!("`--{key} {}`, but a boolean flag takes its value after `=`", pair[1]);
            found.push(StartFault::fatal(config.locate_setting(key), message, format!("write --{key}={}", pair[1])));
        }
    }
    found
}

fn find_invalid(settings: &Settings) -> Vec<Invalid<'_>> {
    // Kubelet and shells expand variables later.
    let literal = settings.iter().filter(|(_, set)| !set.value.is_empty() && !set.value.contains(['$', '`']));
    let values = literal.filter_map(|(key, set)| {
        Some(Invalid { key, reason: format!("etcd expects {}", catalog::find_expected_form(key, set)?) })
    });
    values.chain(find_conflicts(settings)).collect()
}

/// Settings that are invalid together.
fn find_conflicts(settings: &Settings) -> Vec<Invalid<'static>> {
    let value = |key: &str| settings.get(key).map(|set| set.value.as_str()).filter(|value| !value.is_empty());
    let mut found = Vec::new();

    let number = |key: &str, default: u64| value(key).map_or(Some(default), |value| value.parse().ok());
    if let (Some(heartbeat), Some(election)) = (number("heartbeat-interval", 100), number("election-timeout", 1000))
        && (election < heartbeat.saturating_mul(5) || election > 50_000)
    {
        let key = if value("election-timeout").is_some() { "election-timeout" } else { "heartbeat-interval" };
        let reason = "the election timeout must be at least 5 heartbeat intervals and at most 50000".to_owned();
        found.push(Invalid { key, reason });
    }

    for (key, side) in [("listen-peer-urls", TlsSide::Peer), ("listen-client-urls", TlsSide::Client)] {
        let is_set = |file: &str| find_tls_file(settings, side, file).is_some();
        let is_automatic = find_tls_file(settings, side, "auto-tls").is_some_and(|set| !matches!(set, "false" | "0"));
        let has_certificate = is_automatic || is_set("cert-file") && is_set("key-file");
        if value(key).is_some_and(|urls| urls.contains("https://")) && !has_certificate {
            let prefix = side.flag_prefix();
            found.push(Invalid { key, reason: format!("https needs both {prefix}cert-file and {prefix}key-file") });
        }
    }

    if value("config-file").is_none() {
        if value("listen-client-urls").is_some() && value("advertise-client-urls").is_none() {
            found.push(Invalid { key: "listen-client-urls", reason: "advertise-client-urls is not set".to_owned() });
        }
        if value("initial-cluster").is_some() {
            let others = ["discovery", "discovery-srv"].into_iter().filter(|key| value(key).is_some());
            found.extend(others.map(|key| Invalid { key, reason: "initial-cluster is set as well".to_owned() }));
        }
    }
    found
}
