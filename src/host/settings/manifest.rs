//! etcd in the manifest of a pod: reads and changes the settings of its container. Pure.

mod volumes;

use std::collections::BTreeMap;

use serde_yaml::Value;

use self::volumes::Volumes;
use super::container::{file_name, parse_image_version};
use super::reader::{Flag, ResolvedSettings, Variables, add_settings, parse_flags, resolve_settings};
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
    json_pointer: String,
}

/// An entry of a container's `env:`.
struct ManifestVariable {
    name: String,
    /// Absent with `valueFrom:`.
    value: Option<String>,
    value_pointer: String,
}

/// How kubelet waits for etcd to start.
struct StartupProbe {
    failure_threshold: u64,
    period_seconds: u64,
}

/// A container in a pod.
struct PodContainer {
    value: Value,
    json_pointer: String,
    /// `command:`, then `args:`.
    argv: Vec<ManifestWord>,
    volumes: Volumes,
}

impl PodContainer {
    /// Finds the container whose binary is etcd.
    fn find(text: &str) -> Option<Self> {
        Self::find_by_binary(text, "etcd")
    }

    fn find_by_binary(text: &str, binary: &str) -> Option<Self> {
        let pod: Value = serde_yaml::from_str(text).ok()?;
        let containers = pod.get("spec")?.get("containers")?.as_sequence()?;
        let found = containers.iter().enumerate().map(|(number, value)| {
            let json_pointer = pointer(["spec", "containers", &number.to_string()]);
            let words = ["command", "args"].into_iter().flat_map(|list| read_argv(value, &json_pointer, list));
            Self { argv: words.collect(), value: value.clone(), json_pointer, volumes: Volumes::read(&pod, value) }
        });
        found.into_iter().find(|container| {
            let program = container.argv.first();
            program.is_some_and(|program| file_name(&program.text) == binary)
        })
    }

    fn flags(&self) -> Vec<Flag<'_, ManifestWord>> {
        parse_flags(&self.argv, |word| &word.text)
    }

    fn startup_probe(&self) -> Option<StartupProbe> {
        let probe = self.value.get("startupProbe")?;
        // The defaults of Kubernetes.
        let number = |key: &str, default: u64| probe.get(key).map_or(Some(default), Value::as_u64);
        Some(StartupProbe {
            failure_threshold: number("failureThreshold", 3)?,
            period_seconds: number("periodSeconds", 10)?.max(1),
        })
    }

    fn variables(&self) -> Vec<ManifestVariable> {
        let listed = self.value.get("env").and_then(Value::as_sequence);
        let listed = listed.into_iter().flatten().enumerate();
        let found = listed.filter_map(|(number, variable)| {
            let name = variable.get("name")?.as_str()?.to_owned();
            let value = variable.get("value").and_then(Value::as_str).map(str::to_owned);
            let value_pointer = format!("{}{}", self.json_pointer, pointer(["env", &number.to_string(), "value"]));
            Some(ManifestVariable { name, value, value_pointer })
        });
        found.collect()
    }

    fn find_variable_for(&self, key: &str) -> Option<ManifestVariable> {
        let name = env_var_name(key);
        self.variables().into_iter().find(|variable| variable.name == name)
    }
}

fn read_argv(container: &Value, container_pointer: &str, list: &str) -> Vec<ManifestWord> {
    let listed = container.get(list).and_then(Value::as_sequence);
    let listed = listed.into_iter().flatten().enumerate();
    let found = listed.filter_map(|(number, word)| {
        Some(ManifestWord {
            text: word.as_str()?.to_owned(),
            json_pointer: format!("{container_pointer}{}", pointer([list, &number.to_string()])),
        })
    });
    found.collect()
}

/// Whether this is the manifest of a pod that runs etcd.
pub fn runs_etcd(text: &str) -> bool {
    PodContainer::find(text).is_some()
}

/// The host's path of the `EncryptionConfiguration`, if this is the manifest of an API server that has one.
pub fn find_encryption_config(text: &str) -> Option<String> {
    const FLAG: &str = "encryption-provider-config";

    // The caller passes any file, and most are not worth parsing.
    if !text.contains(FLAG) {
        return None;
    }
    let container = PodContainer::find_by_binary(text, "kube-apiserver")?;
    let flag = container.flags().into_iter().rfind(|flag| flag.key == FLAG)?;
    container.volumes.to_container().to_host_path(flag.value)
}

/// etcd's version, from the tag of its image: `registry.k8s.io/etcd:3.6.4-0`.
pub fn read_version(text: &str) -> Option<Version> {
    let container = PodContainer::find(text)?;
    parse_image_version(container.value.get("image")?.as_str()?)
}

/// The number of seconds that kubelet waits for etcd to be ready before it kills it.
pub fn read_start_limit_seconds(text: &str) -> Option<u64> {
    PodContainer::find(text)?.startup_probe().map(|probe| probe.failure_threshold * probe.period_seconds)
}

/// Whether kubelet's time limit for etcd's start differs from this one, rounded up to whole checks.
pub(super) fn has_other_start_limit(text: &str, seconds: u64) -> bool {
    let probe = PodContainer::find(text).and_then(|container| container.startup_probe());
    probe.is_some_and(|probe| probe.failure_threshold != seconds.div_ceil(probe.period_seconds))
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
    let Some(container) = PodContainer::find(&text) else {
        config.doubts.push(Doubt::about_all_settings(format!("{path} does not start etcd itself")));
        return config;
    };

    let mut environment = Variables::new();
    for ManifestVariable { name, value, value_pointer } in container.variables() {
        match value {
            Some(value) => {
                environment.insert(name, (value, SettingFrom::UnitEnvironment));
            }
            None => config.doubts.push(Doubt {
                place: Some(FileLocation::new(&path, edit::line_of(&text, value_pointer.trim_end_matches("/value")))),
                reason: format!("{name} gets its value from elsewhere"),
                about: About::Variable(name),
            }),
        }
    }

    let arguments: Vec<Argument> = container.argv.iter().map(|word| literal_argument(&word.text)).collect();
    let pod = container.volumes.to_container();
    let ResolvedSettings { mut settings, doubt, .. } =
        resolve_settings(&environment, &arguments, version, Some(&pod), file);
    pod.resolve_data_dir(&mut settings);
    if let Some(doubt) = doubt {
        config.unmapped_data = Some(Blocked {
            message: format!("the data directory is unknown ({doubt})"),
            remedy: format!("in {path}, mount a valid configuration file at the path that it has on the host"),
        });
    } else {
        let directories = ["wal-dir", "data-dir"].into_iter().filter_map(|key| settings.get(key));
        for directory in directories.filter(|directory| !directory.value.is_empty()) {
            container.volumes.check_data_dir(&directory.value, &path, &mut config);
        }
    }

    config.pod = Some(pod);
    add_settings(config, &environment, &arguments, version, file)
}

/// The line that gives a setting its value.
pub(super) fn find_line(text: &str, key: &str) -> Option<usize> {
    let container = PodContainer::find(text)?;
    let flags = container.flags();
    let flag = flags.iter().rev().find(|flag| flag.key == key);
    match flag {
        Some(flag) => edit::line_of(text, &flag.words[0].json_pointer),
        None => edit::line_of(text, &container.find_variable_for(key)?.value_pointer),
    }
}

/// Sets the number of seconds that kubelet waits for etcd to be ready.
fn set_start_limit(text: &str, seconds: u64) -> Option<String> {
    let container = PodContainer::find(text)?;
    let threshold = seconds.div_ceil(container.startup_probe()?.period_seconds);
    let threshold_pointer = format!("{}{}", container.json_pointer, pointer(["startupProbe", "failureThreshold"]));
    edit::set_plain(text, &threshold_pointer, &threshold.to_string())
}

/// Changes settings in place, and adds new ones after the last flag.
pub(super) fn plan_edits(
    manifest: &ConfigText,
    set: &BTreeMap<&String, &String>,
    without: &[&String],
    start_limit_seconds: Option<u64>,
) -> Result<Vec<Edit>, String> {
    let path = &manifest.path;
    let before = manifest.text.clone().ok_or_else(|| format!("{path} is not a text file"))?;
    let syntax_error = |key: &str| unsupported_syntax_error(format!("{key} in {path}"));

    let mut after = before.clone();
    let mut message = Vec::new();
    for key in without {
        after = remove_setting(&after, key).ok_or_else(|| syntax_error(key))?;
        message.push(format!("{key} made a comment"));
    }
    let pod = PodContainer::find(&before).map_or_default(|found| found.volumes.to_container());
    for (key, value) in set {
        after = set_value(&after, key, &pod.map_value_to_container(key, value)?).ok_or_else(|| syntax_error(key))?;
        message.push((*key).clone());
    }
    if let Some(seconds) = start_limit_seconds {
        after = set_start_limit(&after, seconds).ok_or_else(|| syntax_error("failureThreshold"))?;
        message.push("failureThreshold".to_owned());
    }

    Ok(vec![Edit { path: manifest.target.clone(), before, after, message: message.join(", ") }])
}

fn set_value(text: &str, key: &str, value: &str) -> Option<String> {
    let container = PodContainer::find(text)?;
    let flags = container.flags();
    let mut same = flags.iter().filter(|flag| flag.key == key);
    let flag = same.next();
    // It is not known which of two equal flags etcd uses.
    if same.next().is_some() {
        return None;
    }
    match flag.map(|flag| flag.words) {
        Some([_, value_word]) => edit::set(text, &value_word.json_pointer, value),
        Some([word, ..]) => edit::set(text, &word.json_pointer, &format!("--{key}={value}")),
        _ => match container.find_variable_for(key) {
            Some(variable) => edit::set(text, &variable.value_pointer, value),
            None => edit::insert_after(text, &container.argv.last()?.json_pointer, &format!("--{key}={value}")),
        },
    }
}

fn remove_setting(text: &str, key: &str) -> Option<String> {
    let mut text = text.to_owned();
    loop {
        let container = PodContainer::find(&text)?;
        let flags = container.flags();
        let Some(flag) = flags.iter().find(|flag| flag.key == key) else {
            break;
        };
        // From the last word to the first, so that the positions of the others stay valid.
        for word in flag.words.iter().rev() {
            text = edit::comment_out(&text, &word.json_pointer)?;
        }
    }

    match PodContainer::find(&text)?.find_variable_for(key) {
        // etcd ignores empty variables.
        Some(variable) => edit::set(&text, &variable.value_pointer, ""),
        None => Some(text),
    }
}

#[cfg(test)]
mod tests;
