//! Finds settings that differ between members, so that a request succeeds on one member and fails on another.

use std::collections::BTreeMap;

use super::next_start::UnitOnHost;
use super::problems::and_list;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::Observed;
use crate::findings::CheckResult;
use crate::findings::problem::{Code, warning};
use crate::host::service::ServiceSeen;
use crate::host::settings::file_keys::key_of;
use crate::host::settings::is_true;

/// The settings that clients notice, with their defaults.
const COMPARED: [(&str, &str); 9] = [
    ("enable-v2", "false"),
    ("quota-backend-bytes", "2147483648"),
    ("max-request-bytes", "1572864"),
    ("max-txn-ops", "128"),
    ("client-cert-auth", "false"),
    ("auto-compaction-mode", "periodic"),
    ("auto-compaction-retention", "0"),
    ("auth-token", "simple"),
    ("auth-token-ttl", "300"),
];

/// One result for each setting that differs between the running members.
pub(super) fn check(observed: &Observed, units: &[&UnitOnHost]) -> Vec<CheckResult> {
    let is_known = |service: &ServiceSeen| {
        service.is_active()
            && service.process_unread.is_none()
            && service.unreadable.is_none()
            && service.overrides.is_empty()
    };
    let members = units.iter().filter_map(|(host, service)| {
        let series = observed.on_host(host)?.version?.series();
        is_known(service).then_some((host.as_str(), service, series))
    });
    let members: Vec<_> = members.collect();
    // An upgrade changes settings and defaults one member at a time.
    let Some(series) = members.first().map(|(.., series)| *series) else { return Vec::new() };
    if members.iter().any(|(.., other)| *other != series) {
        return Vec::new();
    }
    let differs = |(key, default): (&str, &str)| {
        let default = match key {
            "enable-v2" if series >= (3, 6) => return None,
            "enable-v2" if series < (3, 4) => "true",
            _ => default,
        };
        let mut hosts_by_value: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (host, service, _) in &members {
            hosts_by_value.entry(effective(service, key, default)).or_default().push(host);
        }
        let values: Vec<String> =
            hosts_by_value.iter().map(|(value, hosts)| format!("{value} on {}", and_list(hosts))).collect();
        let problem = warning(
            Code::SettingsDiffer,
            format!("The setting {key} differs between members: {}.", values.join(", ")),
            hint(key, &hosts_by_value),
        );
        let hosts = members.iter().map(|(host, ..)| (*host).to_owned()).collect();
        (values.len() > 1).then(|| CheckResult::failed(hosts, problem))
    };
    COMPARED.into_iter().filter_map(differs).collect()
}

/// Suggests the value that most members have.
fn hint(key: &str, hosts_by_value: &BTreeMap<String, Vec<&str>>) -> Hint {
    // The options of a token are not compared, so its value is incomplete.
    match hosts_by_value.iter().max_by_key(|(_, hosts)| hosts.len()).filter(|_| key != "auth-token") {
        Some((value, _)) => {
            Hint::when(format!("To use {value} on all members"), etcdops("settings set").arg(format!("{key}={value}")))
        }
        None => Hint::when("To compare the values", etcdops("settings").arg(key)),
    }
}

/// The value in force, written so that equal values compare as equal.
fn effective(service: &ServiceSeen, key: &str, default: &str) -> String {
    let setting = service.settings.get(key).or_else(|| service.settings.get(&key_of(key)));
    let Some(setting) = setting.filter(|setting| !setting.value.is_empty()) else { return default.to_owned() };
    let value = setting.value.trim();
    match key {
        "enable-v2" | "client-cert-auth" => is_true(value, &setting.from).to_string(),
        "quota-backend-bytes" if value == "0" => default.to_owned(),
        // A plain number means hours in periodic mode.
        "auto-compaction-retention" => value.strip_suffix('h').unwrap_or(value).to_owned(),
        // The paths of the keys may differ.
        "auth-token" => value.split(',').next().unwrap_or(value).to_owned(),
        _ => value.to_owned(),
    }
}
