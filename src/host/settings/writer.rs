//! Computes the edits that turn the present settings into the wanted ones. Pure.

mod draft;
mod shared;

use std::collections::{BTreeMap, BTreeSet};

use self::draft::SettingsDraft;
use super::container::Container;
use super::{ConfigState, SettingFrom, env_var_name, manifest};
use crate::base::diff;
use crate::base::sort::CollectMap;

/// The settings that etcd should have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WantedSettings {
    pub set: BTreeMap<String, String>,
    /// Settings that must not be set anywhere.
    pub without: Vec<String>,
    /// The number of seconds that kubelet waits for etcd to be ready.
    pub ready_within: Option<u64>,
}

/// One file that changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edit {
    /// Its path with links resolved.
    pub path: String,
    pub before: String,
    pub after: String,
    /// A summary of its changes.
    pub message: String,
}

impl Edit {
    pub fn diff(&self) -> Vec<String> {
        diff::diff_lines(&self.before, &self.after)
    }
}

/// The settings cannot be changed safely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    pub reason: String,
    /// The lines to write by hand.
    pub lines: Vec<String>,
}

/// Returns no edits if everything is already as wanted.
pub fn plan_edits(unit: &str, config: &ConfigState, wanted: &WantedSettings) -> Result<Vec<Edit>, Refused> {
    let by_key: BTreeMap<String, String> =
        wanted.set.iter().map(|(flag, value)| (config.key_for(flag), value.clone())).collect_map();
    let differing: BTreeMap<&String, &String> =
        by_key.iter().filter(|(key, value)| !has_value(config, wanted, key, value)).collect_map();
    let unwanted: Vec<&String> = wanted.without.iter().filter(|key| config.settings.contains_key(*key)).collect();
    let manifest_text = config.manifest().and_then(|file| file.text.as_deref());
    let is_new_limit =
        |seconds: &u64| manifest_text.is_some_and(|text| manifest::has_other_start_limit(text, *seconds));
    let start_limit = wanted.ready_within.filter(is_new_limit);
    if differing.is_empty() && unwanted.is_empty() && start_limit.is_none() {
        return Ok(Vec::new());
    }

    let refuse = |reason: String| Refused { reason, lines: list_manual_edits(config, &differing, &unwanted) };
    if let Some(standalone) = config.container.as_ref().and_then(Container::standalone) {
        let reason = match config.value("config-file") {
            Some(file) => format!(
                "etcdops cannot change the settings of the container {}, which come from {file}",
                standalone.name
            ),
            None => standalone.immutable_reason(),
        };
        return Err(refuse(reason));
    }
    // Doubts about other settings are no reason to refuse.
    let mut keys = unwanted.iter().copied().chain(differing.keys().copied());
    if let Some(doubt) = keys.find_map(|key| config.find_doubt_about(key)) {
        return Err(refuse(doubt.to_string()));
    }

    if let Some(manifest) = config.manifest()
        && !config.settings.contains_key("config-file")
    {
        if manifest.target != manifest.path {
            let reason =
                format!("etcd has settings for a while, from {}, in place of {}", manifest.target, manifest.path);
            return Err(refuse(reason));
        }
        return manifest::plan_edits(manifest, &differing, &unwanted, start_limit).map_err(refuse);
    }

    let mut draft = SettingsDraft::new(unit, config);
    // A key in a section is removed last, because an empty section has no place for new keys.
    let (in_section, others): (Vec<&String>, Vec<&String>) = unwanted.iter().partition(|key| key.contains('.'));
    for key in others {
        draft.remove(key).map_err(&refuse)?;
    }
    for (key, value) in &differing {
        draft.set(key, value).map_err(&refuse)?;
    }
    for key in in_section {
        draft.remove(key).map_err(&refuse)?;
    }
    Ok(draft.finish())
}

/// Whether a setting already has this value. etcd compares URLs as sets, and in `initial-cluster` no names but the member's own.
fn has_value(config: &ConfigState, wanted: &WantedSettings, key: &str, value: &str) -> bool {
    let Some(now) = config.value(key) else {
        return false;
    };
    let split_list = |list: &str| -> BTreeSet<String> {
        let parts = list.split(',').map(|part| part.trim().trim_end_matches('/').to_owned());
        parts.filter(|part| !part.is_empty()).collect()
    };
    if key.ends_with("-urls") {
        return split_list(now) == split_list(value);
    }
    if key != "initial-cluster" {
        return now == value;
    }

    let own_name = wanted.set.get("name").map(String::as_str).or(config.value("name"));
    let members = |list: &str| -> BTreeSet<(bool, String)> {
        let parts = split_list(list);
        let members = parts.iter().filter_map(|part| part.split_once('='));
        members.map(|(name, url)| (Some(name) == own_name, url.to_owned())).collect()
    };
    members(now) == members(value)
}

/// The lines to write by hand, each in the syntax of the setting's source.
pub(super) fn list_manual_edits(
    config: &ConfigState,
    differing: &BTreeMap<&String, &String>,
    unwanted: &[&String],
) -> Vec<String> {
    let file = config.settings.get("config-file");
    let mut lines = Vec::new();
    for key in unwanted {
        lines.push(format!("take out {}", format_setting(config, key, None)));
    }
    for (key, value) in differing {
        lines.push(match file {
            Some(_) => format!("{key}: '{}'", value.replace('\'', "''")),
            None => format_setting(config, key, Some(value)),
        });
    }
    lines
}

fn format_setting(config: &ConfigState, key: &str, value: Option<&str>) -> String {
    let is_flag = config
        .settings
        .get(key)
        .is_some_and(|setting| matches!(setting.from, SettingFrom::Flag | SettingFrom::ArgsVariable { .. }));
    match (is_flag, value) {
        (true, Some(value)) => format!("--{key}={value}"),
        (true, None) => format!("--{key}"),
        // An engine would keep the quotes as a part of the value.
        (false, Some(value)) if config.container.is_some() => format!("{}={value}", env_var_name(key)),
        (false, Some(value)) => format!("{}=\"{value}\"", env_var_name(key)),
        (false, None) => env_var_name(key),
    }
}

#[cfg(test)]
mod tests;
