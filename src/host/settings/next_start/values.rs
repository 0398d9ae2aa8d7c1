//! Finds settings that etcd rejects when it starts.

use std::collections::BTreeMap;

use super::{Start, StartTrouble, name_in_source};
use crate::host::settings::tls::tls_file;
use crate::host::settings::{Setting, SettingFrom};

type Settings = BTreeMap<String, Setting>;

const INTEGERS: [&str; 13] = [
    "auth-token-ttl",
    "backend-batch-limit",
    "bcrypt-cost",
    "compaction-batch-limit",
    "election-timeout",
    "heartbeat-interval",
    "max-concurrent-streams",
    "max-request-bytes",
    "max-snapshots",
    "max-txn-ops",
    "max-wals",
    "quota-backend-bytes",
    "snapshot-count",
];

const BOOLEANS: [&str; 11] = [
    "auto-tls",
    "client-cert-auth",
    "enable-grpc-gateway",
    "enable-pprof",
    "enable-v2",
    "force-new-cluster",
    "initial-election-tick-advance",
    "peer-auto-tls",
    "peer-client-cert-auth",
    "pre-vote",
    "strict-reconfig-check",
];

const DURATIONS: [&str; 8] = [
    "backend-batch-interval",
    "corrupt-check-time",
    "experimental-corrupt-check-time",
    "experimental-watch-progress-notify-interval",
    "grpc-keepalive-interval",
    "grpc-keepalive-min-time",
    "grpc-keepalive-timeout",
    "watch-progress-notify-interval",
];

const URLS: [&str; 5] = [
    "advertise-client-urls",
    "initial-advertise-peer-urls",
    "listen-client-urls",
    "listen-metrics-urls",
    "listen-peer-urls",
];

const CHOICES: [(&str, &[&str]); 4] = [
    ("auto-compaction-mode", &["periodic", "revision"]),
    ("initial-cluster-state", &["new", "existing"]),
    ("log-level", &["debug", "info", "warn", "error", "dpanic", "panic", "fatal"]),
    ("logger", &["zap", "capnslog"]),
];

/// A setting, and why etcd rejects it.
type Invalid<'s> = (&'s str, String);

/// The invalid settings of a running etcd. A setting that it runs with is valid for its version, whatever the rules here say.
pub(super) fn troubles(start: &Start<'_>) -> Vec<StartTrouble> {
    if start.running.is_none() {
        return Vec::new();
    }
    let config = start.config;
    let next = invalid(&config.settings);
    let accepted = start.running_settings().filter(|_| !next.is_empty()).map(invalid).unwrap_or_default();
    let is_new = |(key, why): &Invalid<'_>| {
        !accepted.iter().any(|(other, reason)| other == key && reason == why) && config.doubt_about(key).is_none()
    };
    let trouble = |(key, why): Invalid<'_>| {
        let says = format!("{}={}, but {why}", name_in_source(config, key), config.value(key).unwrap_or_default());
        StartTrouble::fatal(config.place_of(key), says, "correct the setting")
    };
    let mut found: Vec<StartTrouble> = next.into_iter().filter(is_new).map(trouble).collect();
    found.extend(start.ground.needs.rejected_flags.iter().map(|(flag, message)| {
        let says = format!("{flag}, which etcd rejects ({message})");
        StartTrouble::fatal(config.place_of(flag.trim_start_matches('-')), says, "remove or correct the flag")
    }));
    for pair in config.arguments.windows(2).filter(|pair| matches!(pair[1].as_str(), "true" | "false")) {
        if let Some(key) = pair[0].strip_prefix("--").filter(|key| BOOLEANS.contains(key)) {
            let says = format!("`--{key} {}`, but a boolean flag takes its value after `=`", pair[1]);
            found.push(StartTrouble::fatal(config.place_of(key), says, format!("write --{key}={}", pair[1])));
        }
    }
    found
}

fn invalid(settings: &Settings) -> Vec<Invalid<'_>> {
    // Kubelet and shells expand variables later.
    let literal = settings.iter().filter(|(_, set)| !set.value.is_empty() && !set.value.contains(['$', '`']));
    let values = literal.filter_map(|(key, set)| Some((key.as_str(), format!("etcd expects {}", expected(key, set)?))));
    values.chain(conflicts(settings)).collect()
}

/// The form that the value should have, if it has another.
fn expected(key: &str, setting: &Setting) -> Option<String> {
    let value = setting.value.as_str();
    let in_file = matches!(setting.from, SettingFrom::ConfigFile(_));
    if let Some((_, choices)) = CHOICES.iter().find(|(name, _)| *name == key) {
        let is_level = key == "log-level" && (value == "warning" || choices.contains(&value.to_lowercase().as_str()));
        return (!choices.contains(&value) && !is_level).then(|| format!("one of {}", choices.join(", ")));
    }
    let (is_valid, form) = match key {
        // YAML has further forms, such as 8e9.
        _ if INTEGERS.contains(&key) => (is_integer(value) || in_file && value.parse::<f64>().is_ok(), "an integer"),
        _ if BOOLEANS.contains(&key) && !in_file => {
            let words = ["1", "t", "T", "true", "True", "TRUE", "0", "f", "F", "false", "False", "FALSE"];
            (words.contains(&value), "true or false")
        }
        _ if DURATIONS.contains(&key) && !in_file => (is_duration(value), "a duration such as 30s"),
        _ if URLS.contains(&key) => (value.split(',').all(is_url), "URLs of the form SCHEME://HOST:PORT"),
        "auto-compaction-retention" => (is_integer(value) || is_duration(value), "a number, or a duration such as 24h"),
        _ => return None,
    };
    (!is_valid).then(|| form.to_owned())
}

/// Go also accepts underscores and a prefix for the base.
fn is_integer(value: &str) -> bool {
    let digits = value.trim_start_matches(['+', '-']).replace('_', "").to_lowercase();
    let prefixed = [("0x", 16), ("0o", 8), ("0b", 2)].into_iter();
    let mut prefixed = prefixed.filter_map(|(prefix, base)| Some((digits.strip_prefix(prefix)?, base)));
    let (digits, base) = prefixed.next().unwrap_or((digits.as_str(), 10));
    u64::from_str_radix(digits, base).is_ok()
}

/// The syntax of Go's `time.ParseDuration`.
fn is_duration(value: &str) -> bool {
    let value = value.trim_start_matches(['+', '-']);
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut units = value.split(is_number).filter(|unit| !unit.is_empty());
    let has_units = units.all(|unit| ["ns", "us", "µs", "ms", "s", "m", "h"].contains(&unit));
    value == "0" || value.starts_with(is_number) && !value.ends_with(is_number) && has_units
}

fn is_url(url: &str) -> bool {
    match url.trim().split_once("://") {
        Some(("http" | "https", rest)) => rest.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()),
        Some(("unix" | "unixs", _)) => true,
        _ => false,
    }
}

/// Settings that are invalid together.
fn conflicts(settings: &Settings) -> Vec<Invalid<'static>> {
    let value = |key: &str| settings.get(key).map(|set| set.value.as_str()).filter(|value| !value.is_empty());
    let mut found = Vec::new();
    let number = |key: &str, default: u64| value(key).map_or(Some(default), |value| value.parse().ok());
    if let (Some(heartbeat), Some(election)) = (number("heartbeat-interval", 100), number("election-timeout", 1000))
        && (election < heartbeat.saturating_mul(5) || election > 50_000)
    {
        let key = if value("election-timeout").is_some() { "election-timeout" } else { "heartbeat-interval" };
        found.push((key, "the election timeout must be at least 5 heartbeat intervals and at most 50000".to_owned()));
    }
    for (key, of) in [("listen-peer-urls", "peer-"), ("listen-client-urls", "")] {
        let is_set = |file: &str| tls_file(settings, of, file).is_some();
        let is_automatic = tls_file(settings, of, "auto-tls").is_some_and(|set| !matches!(set, "false" | "0"));
        let has_certificate = is_automatic || is_set("cert-file") && is_set("key-file");
        if value(key).is_some_and(|urls| urls.contains("https://")) && !has_certificate {
            found.push((key, format!("https needs both {of}cert-file and {of}key-file")));
        }
    }
    if value("config-file").is_none() {
        if value("listen-client-urls").is_some() && value("advertise-client-urls").is_none() {
            found.push(("listen-client-urls", "advertise-client-urls is not set".to_owned()));
        }
        if value("initial-cluster").is_some() {
            let others = ["discovery", "discovery-srv"].into_iter().filter(|key| value(key).is_some());
            found.extend(others.map(|key| (key, "initial-cluster is set as well".to_owned())));
        }
    }
    found
}
