//! etcd in the manifest of a pod: reads and changes the settings of its container. Pure.

mod volumes;

use std::collections::BTreeMap;

use serde_yaml::Value;

use self::volumes::Volumes;
use super::container::{file_name, version_of_image};
use super::reader::{Flag, Variables, finish, flags, settings};
use super::writer::Edit;
use super::{
    Blocked, ConfigKind, ConfigState, ConfigText, Doubt, FileLocation, SettingFrom, env_var_name, literal_argument,
    unsupported_syntax_error,
};
use crate::base::yaml::edit::{self, pointer};
use crate::cluster::version::Version;
use crate::host::systemd::Argument;
use crate::host::systemd::env_file::About;

/// A word of the command line.
struct ManifestWord {
    text: String,
    /// Its JSON pointer in the manifest.
    at: String,
}

/// etcd's container in a pod.
struct PodContainer {
    value: Value,
    /// Its JSON pointer in the manifest.
    at: String,
    /// `command:`, then `args:`.
    argv: Vec<ManifestWord>,
    volumes: Volumes,
}

impl PodContainer {
    /// The container whose binary is etcd.
    fn of(text: &str) -> Option<Self> {
        let pod: Value = serde_yaml::from_str(text).ok()?;
        let containers = pod.get("spec")?.get("containers")?.as_sequence()?;
        let found = containers.iter().enumerate().map(|(number, value)| {
            let at = pointer(["spec", "containers", &number.to_string()]);
            let words = ["command", "args"].into_iter().flat_map(|list| read_argv(value, &at, list));
            Self { argv: words.collect(), value: value.clone(), at: at.clone(), volumes: Volumes::of(&pod, value) }
        });
        found.into_iter().find(|container| {
            let program = container.argv.first();
            program.is_some_and(|program| file_name(&program.text) == "etcd")
        })
    }

    fn flags(&self) -> Vec<Flag<'_, ManifestWord>> {
        flags(&self.argv, |word| &word.text)
    }

    /// How many times kubelet checks whether etcd has started, and the seconds between two checks.
    fn startup(&self) -> Option<(u64, u64)> {
        let probe = self.value.get("startupProbe")?;
        // The defaults of Kubernetes.
        let number = |key: &str, default: u64| probe.get(key).map_or(Some(default), Value::as_u64);
        Some((number("failureThreshold", 3)?, number("periodSeconds", 10)?.max(1)))
    }

    /// Each variable: its name, its value if the manifest has it, and the JSON pointer of the value.
    fn variables(&self) -> Vec<(String, Option<String>, String)> {
        let listed = self.value.get("env").and_then(Value::as_sequence);
        let listed = listed.into_iter().flatten().enumerate();
        let found = listed.filter_map(|(number, variable)| {
            let name = variable.get("name")?.as_str()?.to_owned();
            let value = variable.get("value").and_then(Value::as_str).map(str::to_owned);
            let at = pointer(["env", &number.to_string(), "value"]);
            Some((name, value, format!("{}{at}", self.at)))
        });
        found.collect()
    }
}

fn read_argv(container: &Value, at: &str, list: &str) -> Vec<ManifestWord> {
    let listed = container.get(list).and_then(Value::as_sequence);
    let listed = listed.into_iter().flatten().enumerate();
    let found = listed.filter_map(|(number, word)| {
        Some(ManifestWord {
            text: word.as_str()?.to_owned(),
            at: format!("{at}{}", pointer([list, &number.to_string()])),
        })
    });
    found.collect()
}

/// Whether this is the manifest of a pod that runs etcd.
pub fn runs_etcd(text: &str) -> bool {
    PodContainer::of(text).is_some()
}

/// etcd's version, from the tag of its image: `registry.k8s.io/etcd:3.6.4-0`.
pub fn version(text: &str) -> Option<Version> {
    let container = PodContainer::of(text)?;
    version_of_image(container.value.get("image")?.as_str()?)
}

/// The number of seconds that kubelet waits for etcd to be ready before it kills it.
pub fn ready_within(text: &str) -> Option<u64> {
    PodContainer::of(text)?.startup().map(|(tries, period)| tries * period)
}

/// Whether kubelet's time limit for etcd's start differs from this one, rounded up to whole checks.
pub(super) fn has_other_start_limit(text: &str, within: u64) -> bool {
    let startup = PodContainer::of(text).and_then(|container| container.startup());
    startup.is_some_and(|(tries, period)| tries != within.div_ceil(period))
}

/// Reads etcd's settings from a manifest.
pub fn read(
    manifest: ConfigText,
    version: Option<Version>,
    file: &dyn Fn(&str, ConfigKind) -> ConfigText,
) -> ConfigState {
    let text = manifest.text.clone().unwrap_or_default();
    let path = manifest.path.clone();
    let mut config = ConfigState { exists: manifest.exists, files: vec![manifest], ..ConfigState::default() };
    let Some(container) = PodContainer::of(&text) else {
        config.doubts.push(Doubt::about_all_settings(format!("{path} does not start etcd itself")));
        return config;
    };

    let mut environment = Variables::new();
    for (name, value, at) in container.variables() {
        match value {
            Some(value) => {
                environment.insert(name, (value, SettingFrom::UnitEnvironment));
            }
            None => config.doubts.push(Doubt {
                place: Some(FileLocation::new(&path, edit::line_of(&text, at.trim_end_matches("/value")))),
                reason: format!("{name} gets its value from elsewhere"),
                about: About::Variable(name),
            }),
        }
    }

    let arguments: Vec<Argument> = container.argv.iter().map(|word| literal_argument(&word.text)).collect();
    let pod = container.volumes.container();
    let mut unread = Vec::new();
    let (mut inside, _) = settings(&environment, &arguments, version, Some(&pod), file, &mut unread);
    pod.resolve_data_dir(&mut inside);
    if let Some(doubt) = unread.first() {
        config.unmapped_data = Some(Blocked {
            message: format!("the data directory is unknown ({doubt})"),
            remedy: format!("in {path}, mount a valid configuration file at the path that it has on the host"),
        });
    } else {
        let directories = ["wal-dir", "data-dir"].into_iter().filter_map(|key| inside.get(key));
        for directory in directories.filter(|directory| !directory.value.is_empty()) {
            container.volumes.check(&directory.value, &path, &mut config);
        }
    }

    config.pod = Some(pod);
    finish(config, &environment, &arguments, version, file)
}

/// The line that gives a setting its value.
pub(super) fn line_of(text: &str, key: &str) -> Option<usize> {
    let container = PodContainer::of(text)?;
    let flags = container.flags();
    let flag = flags.iter().rev().find(|flag| flag.key == key);
    let variable = || {
        let name = env_var_name(key);
        let mut variables = container.variables().into_iter();
        variables.find_map(|(other, _, at)| (other == name).then_some(at))
    };
    let at = flag.map(|flag| flag.words[0].at.clone()).or_else(variable)?;
    edit::line_of(text, &at)
}

/// Sets the number of seconds that kubelet waits for etcd to be ready.
fn set_start_limit(text: &str, within: u64) -> Option<String> {
    let container = PodContainer::of(text)?;
    let (_, period) = container.startup()?;
    let at = pointer(["startupProbe", "failureThreshold"]);
    edit::set_plain(text, &format!("{}{at}", container.at), &within.div_ceil(period).to_string())
}

/// The edit of the manifest: settings are changed in place, new ones follow the last flag. `within`: how long kubelet waits for etcd.
pub(super) fn edits(
    manifest: &ConfigText,
    set: &BTreeMap<&String, &String>,
    without: &[&String],
    within: Option<u64>,
) -> Result<Vec<Edit>, String> {
    let path = &manifest.path;
    let before = manifest.text.clone().ok_or_else(|| format!("{path} is not a text file"))?;
    let unclear = |key: &str| unsupported_syntax_error(format!("{key} in {path}"));

    let mut after = before.clone();
    let mut message = Vec::new();
    for key in without {
        after = remove(&after, key).ok_or_else(|| unclear(key))?;
        message.push(format!("{key} made a comment"));
    }
    let pod = PodContainer::of(&before).map(|found| found.volumes.container()).unwrap_or_default();
    for (key, value) in set {
        after = set_value(&after, key, &pod.value_inside(key, value)?).ok_or_else(|| unclear(key))?;
        message.push((*key).clone());
    }
    if let Some(within) = within {
        after = set_start_limit(&after, within).ok_or_else(|| unclear("failureThreshold"))?;
        message.push("failureThreshold".to_owned());
    }

    Ok(vec![Edit { path: manifest.target.clone(), before, after, message: message.join(", ") }])
}

fn set_value(text: &str, key: &str, value: &str) -> Option<String> {
    let container = PodContainer::of(text)?;
    let flags = container.flags();
    let mut same = flags.iter().filter(|flag| flag.key == key);
    let flag = same.next();
    // It is not known which of two equal flags etcd uses.
    if same.next().is_some() {
        return None;
    }
    match flag.map(|flag| flag.words) {
        Some([_, value_word]) => edit::set(text, &value_word.at, value),
        Some([word, ..]) => edit::set(text, &word.at, &format!("--{key}={value}")),
        _ => {
            let name = env_var_name(key);
            let variable = container.variables().into_iter().find(|(other, ..)| *other == name);
            match variable {
                Some((_, _, at)) => edit::set(text, &at, value),
                None => edit::insert_after(text, &container.argv.last()?.at, &format!("--{key}={value}")),
            }
        }
    }
}

fn remove(text: &str, key: &str) -> Option<String> {
    let mut text = text.to_owned();
    loop {
        let container = PodContainer::of(&text)?;
        let flags = container.flags();
        let Some(flag) = flags.iter().find(|flag| flag.key == key) else {
            break;
        };
        // From the last word to the first, so that the positions of the others stay valid.
        let words = flag.words.iter().rev();
        text = words.map(|word| &word.at).try_fold(text.clone(), |text, at| edit::comment_out(&text, at))?;
    }
    let name = env_var_name(key);
    let variables = PodContainer::of(&text)?.variables();
    match variables.into_iter().find(|(other, ..)| *other == name) {
        // etcd ignores empty variables.
        Some((_, _, at)) => edit::set(&text, &at, ""),
        None => Some(text),
    }
}

#[cfg(test)]
mod tests;
