//! The settings in effect on each member, with their sources, and the one comparison between members.
//! Values that may be secret do not leave this module.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::member::{MODE, RETENTION};
use crate::base::sort::StableSort;
use crate::cluster::version::Version;
use crate::host::service::ServiceState;
use crate::host::settings::value::parse_duration_nanos;
use crate::host::settings::{Setting, SettingFrom, catalog, quota};

/// Replaces a value that may be secret.
pub const HIDDEN: &str = "(hidden)";

/// The settings that are shown even if they have their defaults.
const ALWAYS_SHOWN: [&str; 7] = [
    "auto-compaction-mode",
    "auto-compaction-retention",
    "election-timeout",
    "heartbeat-interval",
    "max-request-bytes",
    "quota-backend-bytes",
    "snapshot-count",
];

/// A member whose host was inspected.
#[derive(Clone, Copy, Debug)]
pub struct Inspected<'a> {
    pub host: &'a str,
    pub service: &'a ServiceState,
    pub version: Option<Version>,
}

/// One setting on all members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Effective {
    pub name: String,
    /// A name, URL, path or bootstrap setting, which each member may set differently.
    pub per_member: bool,
    /// The members should have the same value, but do not.
    pub differs: bool,
    pub members: Vec<OnMember>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OnMember {
    pub host: String,
    /// In the form of a flag. `None`: not set, and the default is unknown.
    pub value: Option<String>,
    /// `value` in a spelling that is the same for all equivalent values.
    #[serde(skip)]
    pub canonical: Option<String>,
    pub source: Source,
    pub file: Option<String>,
    pub line: Option<usize>,
    /// The value at the next start, if the files have changed since etcd started. Empty: it is no longer set.
    pub pending: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    Flag,
    Environment,
    ConfigFile,
    /// Only the running process has this value.
    Process,
    Default,
}

impl Effective {
    /// Whether the short list has it.
    pub fn is_notable(&self) -> bool {
        let is_set = self.members.iter().any(|member| member.source != Source::Default || member.pending.is_some());
        is_set && !self.per_member || ALWAYS_SHOWN.contains(&self.name.as_str())
    }
}

/// Every setting that a member sets or has a known default for, sorted by name.
pub fn of(members: &[Inspected<'_>]) -> Vec<Effective> {
    let mut names: BTreeSet<String> = BTreeSet::new();
    for Inspected { service, version, .. } in members {
        let keys = service.settings.keys().chain(service.at_next_start.keys());
        names.extend(keys.filter_map(|key| service.config.flag_for(key)));
        let known = catalog::ALL.iter().filter(|known| version.is_some_and(|version| known.is_in(version)));
        names.extend(known.map(|known| known.name.to_owned()));
    }
    names.into_iter().map(|name| setting(name, members)).collect()
}

/// One setting on these members.
pub fn setting(name: String, members: &[Inspected<'_>]) -> Effective {
    let mut members: Vec<OnMember> = members.iter().map(|member| on_member(&name, member)).collect();
    let per_member = catalog::find_structural(&name).is_some();
    let values: BTreeSet<&Option<String>> = members.iter().map(|member| &member.canonical).collect();
    // Defaults change between versions, and a metrics listener usually has the address of its host.
    let is_set = members.iter().any(|member| member.source != Source::Default);
    let differs = is_set && !per_member && name != "listen-metrics-urls" && values.len() > 1;
    for member in &mut members {
        for value in member.value.iter_mut().chain(&mut member.canonical).chain(&mut member.pending) {
            if !value.is_empty() && !catalog::is_public(&name, value) {
                HIDDEN.clone_into(value);
            }
        }
    }
    Effective { name, per_member, differs, members }
}

/// The setting, together with any other that determines its meaning.
pub fn group_of(name: &str) -> Vec<&str> {
    if [MODE, RETENTION].contains(&name) { vec![MODE, RETENTION] } else { vec![name] }
}

/// The member whose value all should have. An explicit value wins over a default, then the most common value, then the
/// largest. A quota must be above `db_size`.
pub fn preferred<'a>(name: &str, members: &[Inspected<'a>], db_size: u64) -> Option<Inspected<'a>> {
    let name = if name == MODE { RETENTION } else { name };
    let values: Vec<OnMember> = members.iter().map(|member| on_member(name, member)).collect();
    let ranked = members.iter().zip(&values).filter_map(|(member, one)| {
        let value = one.canonical.as_deref()?;
        let is_quota = name == quota::SETTING;
        let amount = if is_quota {
            Some(quota::parse_effective_quota(Some(value)))
        } else {
            value.parse().ok().or(parse_duration_nanos(value))
        };
        // A quota of 0 selects the default.
        let is_explicit = one.source != Source::Default && !(is_quota && member.service.setting(name) == Some("0"));
        let count = values.iter().filter(|other| other.canonical == one.canonical).count();
        (!is_quota || amount > Some(db_size)).then_some(((is_explicit, count, amount), *member))
    });
    ranked.max_by_key(|(rank, _)| *rank).map(|(_, member)| member)
}

fn canonical(name: &str, value: &str, service: &ServiceState) -> String {
    match (name, value.parse::<u64>()) {
        (RETENTION, Ok(hours @ 1..)) if service.setting(MODE) != Some("revision") => format!("{hours}h"),
        // Each host may keep the keys in another place.
        ("auth-token", _) => {
            let mut options: Vec<&str> = value.split(',').filter(|option| !option.contains("-key=")).collect();
            options.stable_sort_by_key(|option| (option.contains('='), *option));
            options.join(",")
        }
        _ => value.to_owned(),
    }
}

/// One setting on one member. Its value is not hidden.
pub(super) fn on_member(name: &str, member: &Inspected<'_>) -> OnMember {
    let service = member.service;
    let kind = catalog::kind_of(name);
    let key = service.config.key_for(name);
    let set = given(&service.settings, &key);

    let known = catalog::find(name).zip(member.version).filter(|(known, version)| known.is_in(*version));
    let default = known.map(|(known, version)| known.default_in(version).to_owned());
    let value = set.map(|setting| kind.normalize(setting)).filter(|value| name != quota::SETTING || value != "0");
    let value = value.or(default);

    let source = match set.map(|setting| &setting.from) {
        Some(SettingFrom::Flag | SettingFrom::ArgsVariable { .. }) => Source::Flag,
        Some(SettingFrom::UnitEnvironment | SettingFrom::EnvFile(_)) => Source::Environment,
        Some(SettingFrom::ConfigFile(_)) => Source::ConfigFile,
        Some(SettingFrom::Process) => Source::Process,
        None => Source::Default,
    };
    let place = service.config.locate_setting(&key).filter(|_| !matches!(source, Source::Process | Source::Default));

    let next = || given(&service.config.settings, &key).map_or_default(|setting| kind.normalize(setting));
    OnMember {
        host: member.host.to_owned(),
        canonical: value.as_deref().map(|value| canonical(name, value, service)),
        value,
        source,
        line: place.as_ref().and_then(|place| place.line),
        file: place.map(|place| place.path),
        pending: service.at_next_start.contains_key(&key).then(next),
    }
}

fn given<'s>(settings: &'s BTreeMap<String, Setting>, key: &str) -> Option<&'s Setting> {
    settings.get(key).filter(|setting| !setting.value.is_empty())
}
