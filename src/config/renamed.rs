//! Replacements for settings that a version of etcd does not support. The replacements also work in the minor version before, so the settings
//! are changed before etcd is. Pure.

use std::collections::BTreeMap;

use super::next_start::is_true;
use super::writer::{Edit, WantedSettings};
use super::{ConfigSeen, Setting, SettingFrom, variable_of};
use crate::cluster::version::Version;

const V3_5: Version = Version::new(3, 5, 0);
const V3_6: Version = Version::new(3, 6, 0);
const V3_7: Version = Version::new(3, 7, 0);

/// Experimental settings of 3.5 that became feature gates in 3.6.
const GATES: [(&str, &str); 6] = [
    ("experimental-compact-hash-check-enabled", "CompactHashCheck"),
    ("experimental-initial-corrupt-check", "InitialCorruptCheck"),
    ("experimental-enable-lease-checkpoint", "LeaseCheckpoint"),
    ("experimental-enable-lease-checkpoint-persist", "LeaseCheckpointPersist"),
    ("experimental-stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag"),
    ("experimental-txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer"),
];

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
    "max-learners",
    "memory-mlock",
    "peer-skip-client-san-verification",
    "snapshot-catchup-entries",
    "watch-progress-notify-interval",
];

const FEATURE_GATES: &str = "feature-gates";
const EXPERIMENTAL: &str = "experimental-";

/// Whether a feature gate is switched on, by its own name or by the experimental setting that it replaced.
pub fn has_gate(seen: &ConfigSeen, gate: &str) -> bool {
    let old = GATES.iter().find(|(_, known)| *known == gate).and_then(|(old, _)| seen.settings.get(*old));
    let mut gates = seen.value(FEATURE_GATES).unwrap_or_default().split(',').filter_map(|gate| gate.split_once('='));
    old.is_some_and(|setting| is_true(&setting.value, &setting.from))
        || gates.any(|(name, value)| name.trim() == gate && is_true(value, &SettingFrom::Flag))
}

/// The changes that the settings need before this version starts with them.
pub fn for_version(seen: &ConfigSeen, to: Version) -> WantedSettings {
    let mut wanted = WantedSettings::default();
    let mut gates: Vec<String> = Vec::new();
    for (key, setting) in &seen.settings {
        let value = setting.value.trim();
        let replacement = if is_removed(key, value, to) {
            None
        } else if to >= V3_7 && key.starts_with(EXPERIMENTAL) {
            match GATES.iter().find(|(old, _)| old == key) {
                Some((_, gate)) => {
                    gates.push(format!("{gate}={value}"));
                    None
                }
                None => key.strip_prefix(EXPERIMENTAL).map(|new| (new.to_owned(), value.to_owned())),
            }
        } else if to < V3_6 && key == FEATURE_GATES {
            for (gate, value) in value.split(',').filter_map(|gate| gate.split_once('=')) {
                if let Some((old, _)) = GATES.iter().find(|(_, known)| *known == gate.trim()) {
                    wanted.set.insert((*old).to_owned(), value.trim().to_owned());
                }
            }
            None
        } else if to < V3_6 && WITHOUT_PREFIX.contains(&key.as_str()) {
            Some((format!("{EXPERIMENTAL}{key}"), value.to_owned()))
        } else if to >= V3_5 && key == "debug" {
            (value == "true").then(|| ("log-level".to_owned(), "debug".to_owned()))
        } else if to >= V3_5 && key == "log-output" {
            Some(("log-outputs".to_owned(), value.to_owned()))
        } else {
            continue;
        };
        wanted.without.push(key.clone());
        wanted.set.extend(replacement.filter(|(new, _)| !seen.settings.contains_key(new)));
    }
    if !gates.is_empty() {
        let present = seen.value(FEATURE_GATES).filter(|present| !present.is_empty());
        let all: Vec<String> = present.map(str::to_owned).into_iter().chain(gates).collect();
        wanted.set.insert(FEATURE_GATES.to_owned(), all.join(","));
    }
    wanted
}

/// Whether the setting was removed without a replacement.
fn is_removed(key: &str, value: &str, to: Version) -> bool {
    match key {
        "log-package-levels" => to >= V3_5,
        "logger" => to >= V3_5 && value == "capnslog",
        "enable-v2" | "experimental-enable-v2v3" | "proxy" => to >= V3_6,
        "v2-deprecation" => to >= V3_6 && value == "not-yet",
        "discovery" | "discovery-proxy" => to >= V3_7,
        _ => to >= V3_6 && key.starts_with("proxy-"),
    }
}

/// The configuration as it will be after these edits.
pub fn after(seen: &ConfigSeen, wanted: &WantedSettings, edits: &[Edit]) -> ConfigSeen {
    let mut next = seen.clone();
    for edit in edits {
        for file in next.files.iter_mut().filter(|file| file.target == edit.path) {
            file.text = Some(edit.after.clone());
        }
    }
    let mut gone: BTreeMap<String, Setting> = BTreeMap::new();
    for key in &wanted.without {
        next.variables.remove(&variable_of(key));
        gone.extend(next.settings.remove_entry(key));
    }
    for (key, value) in &wanted.set {
        let place = next.settings.get(key).or_else(|| gone.values().next());
        let from = place.map(|setting| setting.from.clone());
        next.settings.extend(from.map(|from| {
            let value = value.clone();
            (key.clone(), Setting { value, from })
        }));
    }
    next
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(settings: &[(&str, &str)], to: &str) -> (Vec<String>, Vec<String>) {
        let from = SettingFrom::EnvFile("/etc/default/etcd".to_owned());
        let settings = settings.iter().map(|(key, value)| {
            let value = (*value).to_owned();
            ((*key).to_owned(), Setting { value, from: from.clone() })
        });
        let seen = ConfigSeen { settings: settings.collect(), ..ConfigSeen::default() };
        let wanted = for_version(&seen, to.parse().unwrap());
        let set = wanted.set.iter().map(|(key, value)| format!("{key}={value}"));
        (wanted.without, set.collect())
    }

    #[test]
    fn unsupported_settings_are_renamed_or_removed() {
        let many = [
            ("debug", "true"),
            ("enable-v2", "true"),
            ("experimental-corrupt-check-time", "1h"),
            ("experimental-initial-corrupt-check", "true"),
            ("feature-gates", "CompactHashCheck=true"),
            ("name", "etcd-1"),
        ];
        assert_eq!(wanted(&many[3..4], "3.6.16"), (vec![], vec![]), "3.6 knows both");
        let (without, set) = wanted(&many, "3.6.16");
        assert_eq!((without.join(" "), set.join(" ")), ("debug enable-v2".to_owned(), "log-level=debug".to_owned()));
        let (without, set) = wanted(&many[1..], "3.7.3");
        assert_eq!(without.join(" "), "enable-v2 experimental-corrupt-check-time experimental-initial-corrupt-check");
        assert_eq!(set.join(" "), "corrupt-check-time=1h feature-gates=CompactHashCheck=true,InitialCorruptCheck=true");
        let ignored = [("experimental-enable-v2v3", "/v2")];
        assert_eq!(wanted(&ignored, "3.7.3"), (vec![ignored[0].0.to_owned()], vec![]));
    }

    #[test]
    fn a_downgrade_to_3_5_restores_the_old_names() {
        let new = [("corrupt-check-time", "1h"), ("feature-gates", "InitialCorruptCheck=true")];
        let (without, set) = wanted(&new, "3.5.35");
        assert_eq!(without.join(" "), "corrupt-check-time feature-gates");
        assert_eq!(set.join(" "), "experimental-corrupt-check-time=1h experimental-initial-corrupt-check=true");
        assert_eq!(wanted(&new, "3.6.16"), (vec![], vec![]));
    }
}
