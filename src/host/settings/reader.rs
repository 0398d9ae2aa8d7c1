//! Reads a unit with its drop-ins and environment files as systemd does, and the result as etcd does. Pure: real hosts, the simulated world
//! and `--manual` all use this reader.

mod in_container;
mod through_script;

use std::collections::BTreeMap;

use self::in_container::{restarts_itself, unmapped_data};
use super::container::Container;
use super::{ConfigKind, ConfigState, ConfigText, Doubt, FileLocation, Setting, SettingFrom, literal_argument, shell};
use crate::base::sort::CollectMap;
use crate::cluster::version::Version;
use crate::host::systemd::env_file::{self, About};
use crate::host::systemd::flags::is_value;
use crate::host::systemd::specifier::Specifiers;
use crate::host::systemd::{self, Argument, unit_file};

/// Variables with their values and sources.
pub type Variables = BTreeMap<String, (String, SettingFrom)>;

/// The files found on a host.
pub struct Sources<'a> {
    /// The unit's name without `.service`.
    pub unit: &'a str,
    /// The host's name.
    pub machine: &'a str,
    /// etcd's version, if known.
    pub version: Option<Version>,
    /// The unit and its drop-ins, in the order in which they are read.
    pub parts: Vec<ConfigText>,
    /// `Environment=` as systemd reports it, for specifiers that only systemd can expand.
    pub resolved: &'a str,
    /// The other files, by the path that names them.
    pub file: &'a dyn Fn(&str, ConfigKind) -> ConfigText,
    /// The directory of a container engine's volume, by its name.
    pub volume: &'a dyn Fn(&str) -> Option<String>,
}

/// A unit being read.
struct UnitReading<'a> {
    sources: &'a Sources<'a>,
    config: ConfigState,
    environment: Variables,
}

/// Reads a systemd unit.
pub fn read(sources: &Sources<'_>) -> ConfigState {
    let texts: Vec<&str> = sources.parts.iter().filter_map(|part| part.text.as_deref()).collect();
    let lines = systemd::section(&texts.join("\n"), "Service");
    let mut reading = UnitReading {
        sources,
        config: ConfigState {
            exists: true,
            command: systemd::list(&lines, "ExecStart").pop(),
            user: systemd::list(&lines, "User").pop(),
            files: sources.parts.clone(),
            ..ConfigState::default()
        },
        environment: Variables::new(),
    };

    reading.unit_environment(&systemd::list(&lines, "Environment"));
    for named in systemd::list(&lines, "EnvironmentFile") {
        let (path, _) = reading.specifiers().expand(named.trim_start_matches('-'));
        let exists = reading.env_file(&path);
        if !exists && !named.starts_with('-') {
            reading.config.missing_files.push(path);
        }
    }
    for line in systemd::list(&lines, "UnsetEnvironment") {
        for word in systemd::split_words(&line).unwrap_or_default() {
            reading.environment.remove(&word.text);
        }
    }

    let arguments = reading.arguments();
    let arguments = reading.through_script(&arguments).unwrap_or_else(|| {
        let arguments = reading.through_shell(arguments);
        reading.in_container(arguments)
    });
    finish(reading.config, &reading.environment, &arguments, sources.version, sources.file)
}

impl UnitReading<'_> {
    fn specifiers(&self) -> Specifiers<'_> {
        Specifiers { unit: self.sources.unit, machine: self.sources.machine }
    }

    fn unit_environment(&mut self, lines: &[String]) {
        let resolved = systemd::split_words(self.sources.resolved).unwrap_or_default();
        let words = lines.iter().flat_map(|line| systemd::split_words(line).unwrap_or_default());
        for word in words {
            let Some((name, written)) = word.text.split_once('=') else {
                continue;
            };
            let (mut value, unknown) = self.specifiers().expand(written);
            if !unknown.is_empty() {
                let mut known = resolved.iter().filter_map(|word| word.text.split_once('='));
                match known.rfind(|(other, _)| *other == name) {
                    Some((_, known)) => known.clone_into(&mut value),
                    None => self.config.doubts.push(unknown_specifier(name, &unknown)),
                }
            }
            let value = (value, SettingFrom::UnitEnvironment);
            self.environment.insert(name.to_owned(), value);
        }
    }

    /// Reads an environment file; `false`: it does not exist.
    fn env_file(&mut self, path: &str) -> bool {
        let found = (self.sources.file)(path, ConfigKind::EnvFile);
        let read = env_file::read(found.text.as_deref().unwrap_or_default());
        self.config.doubts.extend(read.doubtful.into_iter().map(|doubt| Doubt {
            place: Some(FileLocation::new(path, Some(doubt.line))),
            reason: doubt.reason,
            about: doubt.about,
        }));
        for one in read.values {
            let value = (one.value, SettingFrom::EnvFile(path.to_owned()));
            self.environment.insert(one.name, value);
        }
        let there = found.exists;
        self.config.files.push(found);
        there
    }

    fn arguments(&mut self) -> Vec<Argument> {
        let written = self.config.command.clone().unwrap_or_default();
        let (command, expand) = systemd::command_of(&written);
        let (command, unknown) = self.specifiers().expand(command);
        let values_of = values_of(&self.environment);
        let Some(arguments) = systemd::arguments(&command, expand, &values_of) else {
            let reason = format!("ExecStart= cannot be read: a quote never ends in `{command}`");
            self.config.doubts.push(Doubt::about_all_settings(reason));
            return Vec::new();
        };
        for flag in flags(&arguments, |argument| &argument.text) {
            if unknown.iter().any(|unknown| flag.value.contains(unknown)) {
                self.config.doubts.push(unknown_specifier(&super::env_var_name(flag.key), &unknown));
            }
        }
        arguments
    }

    /// If the unit starts etcd through a shell or a script: the command line of etcd itself.
    fn through_shell(&mut self, arguments: Vec<Argument>) -> Vec<Argument> {
        let Some(program) = arguments.first().map(|program| program.text.clone()) else {
            return arguments;
        };

        let script = (self.sources.file)(&program, ConfigKind::Script);
        let env_files = self.config.files.iter().filter(|file| file.kind == ConfigKind::EnvFile);
        let env_files: Vec<String> = env_files.map(|file| file.path.clone()).collect();
        let around = shell::ShellContext {
            environment: &values_of(&self.environment),
            env_files: &env_files,
            machine: self.sources.machine,
            script: script.text.as_deref().filter(|text| text.starts_with("#!")),
        };
        let Some(started) = shell::started(&arguments, &around) else {
            return arguments;
        };

        for (name, value) in started.environment {
            self.environment.insert(name, (value, SettingFrom::Flag));
        }
        let line =
            self.config.locate_in_unit(|text| Some(unit_file::last(text, "ExecStart")?.line_with(text, &program)));
        for doubt in started.doubts {
            self.config.doubts.push(Doubt { place: doubt.place.or_else(|| line.clone()), ..doubt });
        }
        if script.exists {
            self.config.files.push(script);
        }
        self.config.launcher = Some(program);
        started.arguments
    }
}

fn unknown_specifier(variable: &str, unknown: &[String]) -> Doubt {
    Doubt {
        place: None,
        reason: format!("{variable} holds a specifier of systemd that is not understood: {}", unknown.join(", ")),
        about: About::Variable(variable.to_owned()),
    }
}

fn values_of(environment: &Variables) -> BTreeMap<String, String> {
    let pairs = environment.iter();
    pairs.map(|(name, (value, _))| (name.clone(), value.clone())).collect_map()
}

/// Reads the files of a plain process, which have one argument or `NAME=value` on each line. `added` are the arguments of overrides.
pub fn read_process(
    argv: Option<ConfigText>,
    env_files: Vec<ConfigText>,
    added: &str,
    version: Option<Version>,
    file: &dyn Fn(&str, ConfigKind) -> ConfigText,
) -> ConfigState {
    let mut environment = Variables::new();
    for one in &env_files {
        let lines = one.text.as_deref().unwrap_or_default().lines();
        for (name, value) in lines.filter_map(|line| line.split_once('=')) {
            let value = (value.to_owned(), SettingFrom::EnvFile(one.path.clone()));
            environment.insert(name.to_owned(), value);
        }
    }

    let text = argv.as_ref().and_then(|argv| argv.text.clone()).unwrap_or_default();
    let lines = text.lines().chain(added.lines()).filter(|line| !line.is_empty());
    let arguments: Vec<Argument> = lines.map(literal_argument).collect();

    let config = ConfigState {
        exists: argv.as_ref().is_some_and(|argv| argv.exists),
        files: argv.into_iter().chain(env_files).collect(),
        ..ConfigState::default()
    };
    finish(config, &environment, &arguments, version, file)
}

/// Adds the settings that etcd reads from its environment, command line and config file.
pub(super) fn finish(
    mut config: ConfigState,
    environment: &Variables,
    arguments: &[Argument],
    version: Option<Version>,
    file: &dyn Fn(&str, ConfigKind) -> ConfigText,
) -> ConfigState {
    config.variables = values_of(environment);
    config.arguments = arguments.iter().map(|argument| argument.text.clone()).collect();
    let mounts = config.mounts().cloned();
    let (mut settings, own) = settings(environment, arguments, version, mounts.as_ref(), file, &mut config.doubts);
    if let Some(container) = &mounts {
        container.resolve_data_dir(&mut settings);
        if config.container.is_some() {
            config.unmapped_data = settings.get("data-dir").and_then(|data| unmapped_data(container, &data.value));
            config.blocked = restarts_itself(container).or_else(|| config.unmapped_data.clone());
        }
        to_outside(container, &mut settings);
    }
    config.settings = settings;
    config.files.extend(own);
    config
}

/// The settings that etcd uses: with a config file only that one, otherwise flags before the environment. Also returns the config file.
pub(super) fn settings(
    environment: &Variables,
    arguments: &[Argument],
    version: Option<Version>,
    container: Option<&Container>,
    file: &dyn Fn(&str, ConfigKind) -> ConfigText,
    doubts: &mut Vec<Doubt>,
) -> (BTreeMap<String, Setting>, Option<ConfigText>) {
    let mut found = BTreeMap::new();
    for (name, (value, from)) in environment {
        // etcd ignores empty variables.
        if let Some(key) = name.strip_prefix("ETCD_").filter(|_| !value.is_empty()) {
            let setting = Setting { value: value.clone(), from: from.clone() };
            found.insert(key.to_ascii_lowercase().replace('_', "-"), setting);
        }
    }
    if version.is_some_and(|version| !version.reads_config_variable()) {
        found.remove("config-file");
    }

    // Not so in `--name=${NODE}`: there the flag itself is on the command line.
    let holds_flags = |name: &String| {
        let value = environment.get(name).map_or("", |(value, _)| value.trim_start_matches([' ', '"', '\'']));
        value.is_empty() || value.starts_with('-')
    };
    for flag in flags(arguments, |argument| &argument.text) {
        let from = match flag.words[0].variable.clone().filter(holds_flags) {
            None => SettingFrom::Flag,
            Some(variable) => SettingFrom::ArgsVariable {
                file: match environment.get(&variable) {
                    Some((_, SettingFrom::EnvFile(path))) => Some(path.clone()),
                    _ => None,
                },
                variable,
            },
        };
        found.insert(flag.key.to_owned(), Setting { value: flag.value.to_owned(), from });
    }

    let Some(mut config) = found.get("config-file").cloned() else {
        return (found, None);
    };
    if let Some(outside) = container.and_then(|container| container.outside(&config.value)) {
        config.value = outside;
    }

    let own = file(&config.value, ConfigKind::EtcdFile);
    match own.text.as_deref().map(config_values) {
        None => doubts.push(config_file_doubt(&config.value, "the config file cannot be read")),
        Some(None) => doubts.push(config_file_doubt(&config.value, "the config file is not a simple YAML mapping")),
        Some(Some(values)) => {
            found = BTreeMap::from([("config-file".to_owned(), config.clone())]);
            found.extend(values.into_iter().map(|(key, value)| {
                let from = SettingFrom::ConfigFile(config.value.clone());
                (key, Setting { value, from })
            }));
        }
    }
    (found, Some(own))
}

/// Replaces the container's paths in settings by the host's.
pub(super) fn to_outside(container: &Container, settings: &mut BTreeMap<String, Setting>) {
    for (key, setting) in settings.iter_mut().filter(|(key, _)| *key != "config-file") {
        setting.value = container.value_outside(key, &setting.value);
    }
}

fn config_file_doubt(path: &str, reason: &str) -> Doubt {
    Doubt { place: Some(FileLocation::new(path, None)), ..Doubt::about_all_settings(reason) }
}

/// A flag on a command line. It has one dash or two, and its value after `=` or as the next word; without a value it is `true`.
pub(super) struct Flag<'a, W> {
    pub key: &'a str,
    pub value: &'a str,
    /// The one or two words that it takes.
    pub words: &'a [W],
}

/// The flags behind the name of the program.
pub(super) fn flags<W>(line: &[W], text: impl Fn(&W) -> &str) -> Vec<Flag<'_, W>> {
    let mut found = Vec::new();
    let mut at = 1;
    while let Some(word) = line.get(at) {
        let first = at;
        at += 1;
        let word = text(word);
        let Some(flag) = word.strip_prefix("--").or_else(|| word.strip_prefix('-')) else {
            continue;
        };
        let (key, value) = match (flag.split_once('='), line.get(at).map(&text).filter(|next| is_value(next))) {
            (Some(parts), _) => parts,
            (None, Some(next)) => {
                at += 1;
                (flag, next)
            }
            (None, None) => (flag, "true"),
        };
        if !key.is_empty() {
            found.push(Flag { key, value, words: &line[first..at] });
        }
    }
    found
}

/// A value of a config file as a flag would show it.
fn scalar(value: &serde_yaml::Value) -> Option<String> {
    match value {
        serde_yaml::Value::String(text) => Some(text.clone()),
        serde_yaml::Value::Number(number) => Some(number.to_string()),
        serde_yaml::Value::Bool(flag) => Some(flag.to_string()),
        _ => None,
    }
}

/// The scalar top-level values of a config file; sections such as `client-transport-security` are joined with a dot.
pub(super) fn config_values(text: &str) -> Option<BTreeMap<String, String>> {
    let value: serde_yaml::Value = serde_yaml::from_str(text).ok()?;
    let mut found = BTreeMap::new();
    for (key, value) in value.as_mapping()? {
        let key = key.as_str()?;
        match value {
            serde_yaml::Value::Mapping(inner) => {
                let scalar = |(name, value): (&serde_yaml::Value, _)| {
                    Some((format!("{key}.{}", name.as_str()?), scalar(value)?))
                };
                found.extend(inner.iter().filter_map(scalar));
            }
            _ => found.extend(scalar(value).map(|value| (key.to_owned(), value))),
        }
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use super::flags;

    #[test]
    fn a_negative_number_is_the_value_of_a_flag() {
        let line = ["etcd", "--quota-backend-bytes", "-1", "-name=a", "--pre-vote", "--data-dir", "/data", "extra"];
        let found = flags(&line, |word| word);
        let found: Vec<(&str, &str)> = found.iter().map(|flag| (flag.key, flag.value)).collect();
        assert_eq!(found, [("quota-backend-bytes", "-1"), ("name", "a"), ("pre-vote", "true"), ("data-dir", "/data")]);
    }
}
