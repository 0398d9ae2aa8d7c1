//! Reads and edits etcd's settings on a host.
//!
//! `reader` determines the value and source of each setting for the next start. `writer` edits settings in place.

pub mod called;
pub mod catalog;
pub mod container;
pub mod file_keys;
pub mod flag_check;
pub mod manifest;
pub mod next_start;
pub mod overriding;
pub mod pod_template;
pub mod quota;
pub mod reader;
pub mod renamed;
pub mod running;
mod shell;
pub mod tls;
pub mod understood;
pub mod unit_paths;
pub mod value;
pub mod writer;

use std::collections::BTreeMap;
use std::fmt;

use crate::base::hint::Hint;
use crate::base::sort::CollectMap;
use crate::base::yaml;
use crate::host::systemd::env_file::{self, About};
use crate::host::systemd::{Argument, unit_file};
use container::Container;

/// The configuration of etcd on a host: the settings for the next start, and their source files.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConfigState {
    /// Whether the unit exists.
    pub exists: bool,
    /// In systemd's order: the unit, its drop-ins, environment files, etcd's config file. Includes files that do not exist yet.
    pub files: Vec<ConfigText>,
    /// The settings that etcd will read at the next start, by their names as flags (`data-dir`).
    pub settings: BTreeMap<String, Setting>,
    /// Variables of the unit's environment.
    pub variables: BTreeMap<String, String>,
    /// The last `ExecStart=` as written, continuations joined.
    pub command: Option<String>,
    /// The etcd binary and its flags.
    pub arguments: Vec<String>,
    /// The shell, script or other program through which the unit starts etcd.
    pub launcher: Option<String>,
    /// Missing files that systemd needs to start the unit.
    pub missing_files: Vec<String>,
    /// Parts that could not be read reliably.
    pub doubts: Vec<Doubt>,
    /// etcd's user, if the unit names one.
    pub user: Option<String>,
    /// The unit's files have changed since systemd read them.
    pub stale: bool,
    /// Whether kubelet is running etcd from the manifest.
    pub live: bool,
    /// Where changes are staged while etcd runs, because kubelet restarts etcd as soon as its manifest changes.
    pub pending_manifest: Option<PendingManifest>,
    /// A problem that must be fixed before anything is changed on the host.
    pub blocked: Option<Blocked>,
    /// The container that the unit starts etcd in. Paths in `settings` are the host's.
    pub container: Option<Container>,
    /// The mounts of etcd's container in a static pod. Paths in `settings` are the host's.
    pub pod: Option<Container>,
    /// Why the data in a container or pod has no known directory on the host.
    pub unmapped_data: Option<Blocked>,
}

/// A changed manifest that replaces the present one when etcdops restarts etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingManifest {
    pub path: String,
    pub exists: bool,
}

/// A problem on a host that would make every change of etcd fail, and the command that fixes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blocked {
    pub message: String,
    pub remedy: String,
}

/// One file that configures etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigText {
    /// The path that the unit names.
    pub path: String,
    /// The same path with links resolved.
    pub target: String,
    pub kind: ConfigKind,
    /// `None`: the file is missing, or not text.
    pub text: Option<String>,
    pub exists: bool,
}

impl ConfigText {
    /// A file that is not reached through links. Without `text` it does not exist.
    pub fn new(path: &str, kind: ConfigKind, text: Option<String>) -> Self {
        Self { path: path.to_owned(), target: path.to_owned(), kind, exists: text.is_some(), text }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigKind {
    Unit,
    DropIn,
    EnvFile,
    /// A script that the unit starts instead of etcd.
    Script,
    /// etcd's `--config-file`.
    EtcdFile,
    /// The manifest of etcd's pod.
    Manifest,
}

/// A setting of etcd and its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    pub value: String,
    pub from: SettingFrom,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingFrom {
    /// `ETCD_…` in the unit's or a drop-in's `Environment=`.
    UnitEnvironment,
    /// `ETCD_…` in this file.
    EnvFile(String),
    /// A flag on the command line, literally in `ExecStart=`.
    Flag,
    /// A flag in a variable such as `DAEMON_ARGS`. The variable is set in `file`, or in the unit if that is `None`.
    ArgsVariable {
        variable: String,
        file: Option<String>,
    },
    ConfigFile(String),
    /// Seen in the running process only.
    Process,
}

/// A line in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileLocation {
    pub path: String,
    /// Counted from 1.
    pub line: Option<usize>,
}

/// A part of the configuration that could not be parsed reliably.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Doubt {
    pub place: Option<FileLocation>,
    pub reason: String,
    /// The variables that it could set.
    pub about: About,
}

impl FileLocation {
    fn new(path: &str, line: Option<usize>) -> Self {
        Self { path: path.to_owned(), line }
    }
}

impl fmt::Display for FileLocation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(out, "{} line {line}", self.path),
            None => out.write_str(&self.path),
        }
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Some(place) => write!(out, "{place}: {}", self.reason),
            None => out.write_str(&self.reason),
        }
    }
}

impl Doubt {
    pub fn about_all_settings(reason: impl Into<String>) -> Self {
        Self { place: None, reason: reason.into(), about: About::Anything }
    }
}

impl ConfigState {
    /// The value of a setting at the next start.
    pub fn value(&self, key: &str) -> Option<&str> {
        Some(self.settings.get(key)?.value.as_str())
    }

    /// The container or pod whose mounts translate etcd's paths.
    pub fn mounts(&self) -> Option<&Container> {
        self.container.as_ref().or(self.pod.as_ref())
    }

    /// The manifest, if etcd runs in a pod.
    pub fn manifest(&self) -> Option<&ConfigText> {
        self.files.iter().find(|file| file.kind == ConfigKind::Manifest)
    }

    /// The commands that apply settings which were edited by hand, if a restart is not enough.
    pub fn describe_apply_steps(&self, host: &str) -> Option<Hint> {
        let container = self.container.as_ref()?;
        Some(container.standalone()?.describe_apply_steps(&container.engine, host))
    }

    /// The text of a file that the unit names.
    pub fn text(&self, path: &str) -> Option<&str> {
        let mut named = self.files.iter().filter(|file| file.path == path);
        named.find_map(|file| file.text.as_deref())
    }

    /// Joins all doubts into one message.
    pub fn describe_doubts(&self) -> Option<String> {
        let texts: Vec<String> = self.doubts.iter().map(Doubt::to_string).collect();
        (!texts.is_empty()).then(|| texts.join("; "))
    }

    /// The first doubt that could hide one of etcd's settings, so that its next start cannot be predicted.
    pub fn find_doubt_about_start(&self) -> Option<&Doubt> {
        self.doubts.iter().find(|doubt| match &doubt.about {
            About::Nothing => false,
            About::Variable(name) => name.starts_with("ETCD_"),
            About::Anything => true,
        })
    }

    /// The first doubt about a line that could set `key`. Such a setting cannot be edited safely.
    pub fn find_doubt_about(&self, key: &str) -> Option<&Doubt> {
        let variable = env_var_name(key);
        let args_variable = match self.settings.get(key).map(|setting| &setting.from) {
            Some(SettingFrom::ArgsVariable { variable, .. }) => Some(variable),
            _ => None,
        };
        self.doubts.iter().find(|doubt| {
            doubt.about.could_set(&variable) || args_variable.is_some_and(|variable| doubt.about.could_set(variable))
        })
    }

    /// The file and line that give a setting its value.
    pub fn locate_setting(&self, key: &str) -> Option<FileLocation> {
        let in_file = |path: &str, line| Some(FileLocation::new(path, line));
        let from = &self.settings.get(key)?.from;

        let wrapper = self.container.as_ref().and_then(Container::wrapper);
        if let Some(place) = wrapper.and_then(|wrapper| wrapper.fixed_variables.get(&env_var_name(key))?.clone()) {
            return Some(place);
        }

        if let Some(manifest) = self.manifest()
            && matches!(from, SettingFrom::Flag | SettingFrom::UnitEnvironment)
        {
            let line = manifest::find_line(manifest.text.as_deref()?, key);
            return in_file(&manifest.target, line);
        }

        match from {
            SettingFrom::EnvFile(path) => in_file(path, env_file::find_line(self.text(path)?, &env_var_name(key))),
            SettingFrom::ArgsVariable { variable, file: Some(path) } => {
                in_file(path, env_file::find_line(self.text(path)?, variable))
            }
            SettingFrom::ArgsVariable { variable, file: None } => self.locate_in_unit(|text| {
                Some(unit_file::find_variable(text, variable)?.directive.find_line_with(text, key))
            }),
            SettingFrom::UnitEnvironment => self.locate_in_unit(|text| {
                let variable = unit_file::find_variable(text, &env_var_name(key)).map(|found| found.directive);
                let command = || unit_file::find_last_directive(text, "ExecStart").filter(|_| self.container.is_some());
                Some(variable.or_else(command)?.find_line_with(text, &env_var_name(key)))
            }),
            SettingFrom::Flag => self.locate_in_unit(|text| {
                Some(unit_file::find_last_directive(text, "ExecStart")?.find_line_with(text, key))
            }),
            SettingFrom::ConfigFile(path) => {
                in_file(path, yaml::edit::line_of(self.text(path)?, &yaml::edit::pointer(key.split('.'))))
            }
            SettingFrom::Process => None,
        }
    }

    /// Searches the unit file and its drop-ins with `find_line`, and returns the match in the last file that has one.
    fn locate_in_unit(&self, find_line: impl Fn(&str) -> Option<usize>) -> Option<FileLocation> {
        let files = self.files.iter().rev();
        let mut files = files.filter(|file| matches!(file.kind, ConfigKind::Unit | ConfigKind::DropIn));
        files.find_map(|file| Some(FileLocation::new(&file.path, Some(find_line(file.text.as_deref()?)?))))
    }
}

/// The settings that differ in `next`, with their new values. A removed setting maps to `None`.
pub fn diff_settings(
    now: &BTreeMap<String, Setting>,
    next: &BTreeMap<String, Setting>,
) -> BTreeMap<String, Option<String>> {
    let keys = now.keys().chain(next.keys());
    let changed = keys.filter(|key| find_value(now, key) != find_value(next, key));
    let next = |key: &String| find_value(next, key).cloned();
    changed.map(|key| (key.clone(), next(key))).collect_map()
}

fn find_value<'s>(settings: &'s BTreeMap<String, Setting>, key: &str) -> Option<&'s String> {
    Some(&settings.get(key)?.value)
}

/// A command-line argument that does not come from a variable.
fn literal_argument(text: impl Into<String>) -> Argument {
    Argument { text: text.into(), variable: None }
}

/// Escapes a value for the command line of a unit.
fn escape_for_command(value: &str) -> String {
    value.replace('%', "%%").replace('$', "$$")
}

/// The error for text that cannot be edited without guessing.
fn unsupported_syntax_error(what: impl fmt::Display) -> String {
    format!("{what} uses syntax that cannot be edited safely")
}

/// `initial-cluster` → `ETCD_INITIAL_CLUSTER`.
pub fn env_var_name(key: &str) -> String {
    format!("ETCD_{}", key.to_ascii_uppercase().replace('-', "_"))
}

/// etcd parses flags and variables with Go's `strconv.ParseBool`, and its config file as YAML.
pub fn is_true(value: &str, from: &SettingFrom) -> bool {
    let spellings: &[&str] = match from {
        SettingFrom::ConfigFile(_) => &["true", "True", "TRUE", "yes", "Yes", "YES", "on", "On", "ON", "y", "Y"],
        _ => &["1", "t", "T", "true", "True", "TRUE"],
    };
    spellings.contains(&value.trim())
}
