//! Replacements for settings that a minor version of etcd does not support. Pure.
//!
//! This table only says what to write instead. Whether the result is valid is decided by the binary: see `flag_check`.

use std::collections::BTreeMap;

use super::writer::{Edit, WantedSettings};
use super::{ConfigState, Setting, SettingFrom, env_var_name, is_true};
use crate::cluster::version::Version;
use crate::cluster::version::table::{V3_4, V3_5, V3_6, V3_7};

/// Experimental settings of 3.5 that became feature gates in 3.6.
const GATES: [(&str, &str); 6] = [
    ("experimental-compact-hash-check-enabled", "CompactHashCheck"),
    ("experimental-initial-corrupt-check", "InitialCorruptCheck"),
    ("experimental-enable-lease-checkpoint", "LeaseCheckpoint"),
    ("experimental-enable-lease-checkpoint-persist", "LeaseCheckpointPersist"),
    ("experimental-stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag"),
    ("experimental-txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer"),
];

/// Feature gates that 3.6 does not have. They only tune performance.
const GATES_OF_3_7: [&str; 2] = ["FastLeaseKeepAlive", "PriorityRequest"];

/// Settings that only lost the prefix `experimental-` in 3.6.
const WITHOUT_PREFIX: [&str; 16] = [
    "bootstrap-defrag-threshold-megabytes",
    "compact-hash-check-time",
    "compaction-batch-limit",
    "compaction-sleep-interval",
    "corrupt-check-time",
    "distributed-tracing-address",
    "distributed-tracing-instance-id",
    "distributed-tracing-sampling-rate",
    "distributed-tracing-service-name",
    "downgrade-check-time",
    "enable-distributed-tracing",
    "memory-mlock",
    "peer-skip-client-san-verification",
    "snapshot-catchup-entries",
    "warning-apply-duration",
    "watch-progress-notify-interval",
];

/// The settings of v3 discovery, after the prefix `discovery-`. A member that has data does not use them.
const V3_DISCOVERY: [&str; 13] = [
    "cacert",
    "cert",
    "dial-timeout",
    "endpoints",
    "insecure-skip-tls-verify",
    "insecure-transport",
    "keepalive-time",
    "keepalive-timeout",
    "key",
    "password",
    "request-timeout",
    "token",
    "user",
];

pub(super) const FEATURE_GATES: &str = "feature-gates";
const EXPERIMENTAL: &str = "experimental-";
const SKIP_SAN: &str = "peer-skip-client-san-verification";
const UNARY_WARNING: &str = "warning-unary-request-duration";

/// What happens to a setting that a version does not support.
enum Replacement {
    /// Nothing replaces it, and no protection is lost.
    Nothing,
    /// Another flag with the same value.
    Renamed(String),
    /// A feature gate.
    Gate(&'static str),
    /// `log-level=debug`, if the setting is true.
    DebugLevel,
    /// The experimental flags of the gates in its value.
    ExperimentalFlags,
    /// `trusted-ca-file` and `client-cert-auth`, with this prefix.
    TrustedCa(&'static str),
}

fn find_replacement(flag: &str, setting: &Setting, to: Version) -> Option<Replacement> {
    if is_removed(flag, setting.value.trim(), to) {
        return Some(Replacement::Nothing);
    }

    let renamed = |new: &str| Some(Replacement::Renamed(new.to_owned()));
    // 3.4 still has this key, but requires a list where 3.3 requires a string.
    let is_in_file = matches!(setting.from, SettingFrom::ConfigFile(_));
    match flag {
        "ca-file" if to >= V3_4 => Some(Replacement::TrustedCa("")),
        "peer-ca-file" if to >= V3_4 => Some(Replacement::TrustedCa("peer-")),
        "log-output" if to >= V3_5 || to >= V3_4 && is_in_file => renamed("log-outputs"),
        "debug" if to >= V3_5 => Some(Replacement::DebugLevel),
        "experimental-backend-bbolt-freelist-type" if to >= V3_5 => renamed("backend-bbolt-freelist-type"),
        FEATURE_GATES if to < V3_6 => Some(Replacement::ExperimentalFlags),
        _ if to < V3_6 && WITHOUT_PREFIX.contains(&flag) => renamed(&format!("{EXPERIMENTAL}{flag}")),
        _ if to >= V3_7 => match GATES.iter().find(|(old, _)| *old == flag) {
            Some((_, gate)) => Some(Replacement::Gate(gate)),
            None => flag
                .strip_prefix(EXPERIMENTAL)
                .filter(|new| WITHOUT_PREFIX.contains(new) || *new == UNARY_WARNING)
                .and_then(renamed),
        },
        _ => None,
    }
}

/// Whether the setting was removed without a replacement.
fn is_removed(flag: &str, value: &str, to: Version) -> bool {
    match flag {
        "log-package-levels" | "next-cluster-version-compatible" => to >= V3_5,
        "logger" => to >= V3_5 && value == "capnslog",
        "enable-v2" | "experimental-enable-v2v3" | "proxy" => to >= V3_6,
        "v2-deprecation" => to >= V3_6 && value == "not-yet" || to < V3_6 && value == "write-only-skip-check",
        "discovery" | "discovery-proxy" => to >= V3_7,
        "log-format" | "max-learners" | UNARY_WARNING | "experimental-warning-unary-request-duration" => to < V3_6,
        _ if flag.strip_prefix("discovery-").is_some_and(|name| V3_DISCOVERY.contains(&name)) => to < V3_6,
        _ => to >= V3_6 && flag.starts_with("proxy-"),
    }
}

/// The names and values in the value of `feature-gates`.
pub(super) fn parse_gates(list: &str) -> impl Iterator<Item = (&str, &str)> {
    list.split(',').filter_map(|gate| gate.split_once('=')).map(|(name, value)| (name.trim(), value.trim()))
}

/// Whether a feature gate is switched on, by its own name or by the experimental setting that it replaced.
pub fn has_gate(config: &ConfigState, gate: &str) -> bool {
    let old = GATES.iter().find(|(_, known)| *known == gate).and_then(|(old, _)| config.settings.get(*old));
    let mut gates = parse_gates(config.value(FEATURE_GATES).unwrap_or_default());
    old.is_some_and(|setting| is_true(&setting.value, &setting.from))
        || gates.any(|(name, value)| name == gate && is_true(value, &SettingFrom::Flag))
}

/// Whether this version is known not to start with the flag.
pub(super) fn is_unsupported(flag: &str, setting: &Setting, version: Version) -> bool {
    find_replacement(flag, setting, version).is_some() || version >= V3_7 && flag.starts_with(EXPERIMENTAL)
}

/// The changes that the settings need before this version starts with them.
///
/// # Errors
/// A security setting has no equivalent in that version.
pub fn plan_for_version(config: &ConfigState, to: Version) -> Result<WantedSettings, String> {
    let mut wanted = WantedSettings::default();
    let mut new_gates = Vec::new();
    for (key, setting) in &config.settings {
        let Some(flag) = config.flag_for(key) else { continue };
        let Some(replacement) = find_replacement(&flag, setting, to) else { continue };
        let value = setting.value.trim();
        let is_on = is_true(&setting.value, &setting.from);
        wanted.without.push(key.clone());

        let mut set_if_absent = |new: &str, value: &str| {
            if config.setting_for(new).is_none() {
                wanted.set.insert(new.to_owned(), value.to_owned());
            }
        };
        match replacement {
            Replacement::Renamed(_) if flag == SKIP_SAN && config.uses_config_file() => {
                if is_on {
                    return Err(format!(
                        "{} has no equivalent in the configuration file of etcd {to}. Add the peers' addresses to their certificates, \
                         and remove the setting",
                        describe_with_location(config, key)
                    ));
                }
            }
            Replacement::Renamed(new) => set_if_absent(&new, value),
            Replacement::DebugLevel if is_on => set_if_absent("log-level", "debug"),
            Replacement::Nothing | Replacement::DebugLevel => {}
            Replacement::Gate(gate) => new_gates.push(format!("{gate}={is_on}")),
            Replacement::ExperimentalFlags => {
                for (gate, value) in parse_gates(value) {
                    if let Some((old, _)) = GATES.iter().find(|(_, known)| *known == gate) {
                        wanted.set.insert((*old).to_owned(), is_true(value, &SettingFrom::Flag).to_string());
                    }
                }
            }
            Replacement::TrustedCa(prefix) => wanted.set.extend(replace_ca_file(config, key, prefix, to)?),
        }
    }

    if to >= V3_6 {
        update_gates(config, to, new_gates, &mut wanted);
    }
    Ok(wanted)
}

/// The replacement of `ca-file`, which both trusts a CA and requires client certificates, whatever `client-cert-auth` says.
fn replace_ca_file(
    config: &ConfigState,
    key: &str,
    prefix: &str,
    to: Version,
) -> Result<Vec<(String, String)>, String> {
    let Some(file) = config.value(key).filter(|file| !file.is_empty()) else {
        return Ok(Vec::new());
    };
    let trusted = format!("{prefix}trusted-ca-file");
    let other = config.setting_for(&trusted).map(|setting| setting.value.as_str());
    if let Some(other) = other.filter(|other| !other.is_empty() && *other != file) {
        return Err(format!(
            "{} has no equivalent in etcd {to}, because {trusted} names another file. Append {file} to {other}, set \
             {prefix}client-cert-auth to true, and remove {prefix}ca-file",
            describe_with_location(config, key)
        ));
    }
    Ok(vec![(trusted, file.to_owned()), (format!("{prefix}client-cert-auth"), "true".to_owned())])
}

/// Adds new gates to `feature-gates`, and removes the ones that the version does not have.
fn update_gates(config: &ConfigState, to: Version, new_gates: Vec<String>, wanted: &mut WantedSettings) {
    let present = parse_gates(config.value(FEATURE_GATES).unwrap_or_default());
    let (removed, kept): (Vec<_>, Vec<_>) = present.partition(|(gate, _)| to < V3_7 && GATES_OF_3_7.contains(gate));
    if removed.is_empty() && new_gates.is_empty() {
        return;
    }
    let gates: Vec<String> = kept.iter().map(|(gate, value)| format!("{gate}={value}")).chain(new_gates).collect();
    if gates.is_empty() {
        wanted.without.push(FEATURE_GATES.to_owned());
    } else {
        wanted.set.insert(FEATURE_GATES.to_owned(), gates.join(","));
    }
}

fn describe_with_location(config: &ConfigState, key: &str) -> String {
    config.locate_setting(key).map_or_else(|| key.to_owned(), |place| format!("{key} ({place})"))
}

/// The configuration as it will be after these edits.
pub fn predict_config(config: &ConfigState, wanted: &WantedSettings, edits: &[Edit]) -> ConfigState {
    let mut next = config.clone();
    for edit in edits {
        for file in next.files.iter_mut().filter(|file| file.target == edit.path) {
            file.text = Some(edit.after.clone());
        }
    }

    let mut removed: BTreeMap<String, Setting> = BTreeMap::new();
    for key in &wanted.without {
        next.variables.remove(&env_var_name(key));
        removed.extend(next.settings.remove_entry(key));
    }

    for (flag, value) in &wanted.set {
        let key = config.key_for(flag);
        let neighbor = next.settings.get(&key).or_else(|| removed.values().next());
        if let Some(from) = neighbor.map(|setting| setting.from.clone()) {
            next.settings.insert(key, Setting { value: value.clone(), from });
        }
    }
    next
}

#[cfg(test)]
mod tests;
