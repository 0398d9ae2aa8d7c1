//! Reads a unit with its drop-ins and environment files as systemd does, and the result as etcd does. Pure: real hosts, the simulated world
//! and `--manual` all use this reader.

mod in_container;
mod through_script;
mod variables;

use std::collections::BTreeMap;

use self::in_container::{check_data_is_mounted, check_restart_policy};
use self::variables::{UnknownVariable, find_unknown_path_variables};
use super::container::Container;
use super::{ConfigKind, ConfigState, ConfigText, Doubt, FileLocation, Setting, SettingFrom, literal_argument, shell};
use crate::base::sort::CollectMap;
use crate::cluster::version::Version;
use crate::host::systemd::env_file::{self, About};
use crate::host::systemd::flags::is_value;
use crate::host::systemd::specifier::{Expanded, Specifiers};
use crate::host::systemd::{self, Argument, ExecStart, unit_file};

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
    /// The variables that systemd passes to every unit, one on each line.
    pub inherited: &'a str,
    /// The files that a wildcard in `EnvironmentFile=` matches, in order.
    pub wildcard: &'a dyn Fn(&str) -> Vec<String>,
    /// The other files, by the path that names them.
    pub file: &'a dyn Fn(&str, ConfigKind) -> ConfigText,
    /// The directory of a container engine's volume, by its name.
    pub volume: &'a dyn Fn(&str) -> Option<String>,
}

struct UnitReader<'a> {
    sources: &'a Sources<'a>,
    config: ConfigState,
    environment: Variables,
}

/// Reads a systemd unit.
pub fn read(sources: &Sources<'_>) -> ConfigState {
    let texts: Vec<&str> = sources.parts.iter().filter_map(|part| part.text.as_deref()).collect();
    let lines = systemd::read_section(&texts.join("\n"), "Service");
    let mut reader = UnitReader {
        sources,
        config: ConfigState {
            exists: true,
            command: systemd::list_values(&lines, "ExecStart").pop(),
            user: systemd::list_values(&lines, "User").pop(),
            files: sources.parts.clone(),
            ..ConfigState::default()
        },
        environment: Variables::new(),
    };

    reader.read_environment(&systemd::list_values(&lines, "Environment"));
    for entry in systemd::list_values(&lines, "EnvironmentFile") {
        reader.read_env_files(&entry);
    }
    for line in systemd::list_values(&lines, "UnsetEnvironment") {
        for word in systemd::split_words(&line).unwrap_or_default() {
            reader.environment.remove(&word.text);
        }
    }

    let arguments = reader.read_arguments();
    let arguments = reader.follow_container_script(&arguments).unwrap_or_else(|| {
        let arguments = reader.follow_shell(arguments);
        reader.follow_container(arguments)
    });
    add_settings(reader.config, &reader.environment, &arguments, sources.version, sources.file)
}

impl UnitReader<'_> {
    fn specifiers(&self) -> Specifiers<'_> {
        Specifiers { unit: self.sources.unit, machine: self.sources.machine }
    }

    fn read_environment(&mut self, lines: &[String]) {
        let resolved = systemd::split_words(self.sources.resolved).unwrap_or_default();
        let words = lines.iter().flat_map(|line| systemd::split_words(line).unwrap_or_default());
        for word in words {
            let Some((name, written)) = word.text.split_once('=') else {
                continue;
            };
            let Expanded { text: mut value, unknown } = self.specifiers().expand(written);
            if !unknown.is_empty() {
                let mut known = resolved.iter().filter_map(|word| word.text.split_once('='));
                match known.rfind(|(other, _)| *other == name) {
                    Some((_, known)) => known.clone_into(&mut value),
                    None => self.config.doubts.push(unknown_specifier_doubt(name, &unknown)),
                }
            }
            let value = (value, SettingFrom::UnitEnvironment);
            self.environment.insert(name.to_owned(), value);
        }
    }

    /// Reads the files that an `EnvironmentFile=` names.
    fn read_env_files(&mut self, entry: &str) {
        let is_optional = entry.starts_with('-');
        let path = self.specifiers().expand(entry.trim_start_matches('-')).text;
        if !path.contains(['*', '?', '[']) {
            return self.read_env_file(path, is_optional);
        }

        let matches = (self.sources.wildcard)(&path);
        if matches.is_empty() && !is_optional {
            self.config.missing_files.push(path);
        }
        for path in matches {
            self.read_env_file(path, is_optional);
        }
    }

    fn read_env_file(&mut self, path: String, is_optional: bool) {
        let file = (self.sources.file)(&path, ConfigKind::EnvFile);
        let parsed = env_file::read(file.text.as_deref().unwrap_or_default());

        self.config.doubts.extend(parsed.misleading_lines.into_iter().map(|misleading| Doubt {
            place: Some(FileLocation::new(&path, Some(misleading.line))),
            reason: misleading.reason,
            about: misleading.about,
        }));
        for assignment in parsed.values {
            self.environment.insert(assignment.name, (assignment.value, SettingFrom::EnvFile(path.clone())));
        }

        if !file.exists && !is_optional {
            self.config.missing_files.push(path);
        }
        self.config.files.push(file);
    }

    fn list_env_files(&self) -> Vec<String> {
        let env_files = self.config.files.iter().filter(|file| file.kind == ConfigKind::EnvFile);
        env_files.map(|file| file.path.clone()).collect()
    }

    fn read_arguments(&mut self) -> Vec<Argument> {
        let written = self.config.command.clone().unwrap_or_default();
        let exec = ExecStart::parse(&written);
        let Expanded { text: command, unknown } = self.specifiers().expand(exec.command);
        let exec = ExecStart { command: &command, ..exec };

        // systemd may know a variable that etcdops does not, so such a path keeps its variable and counts as computed.
        let mut variables = self.list_known_variables();
        for UnknownVariable { name, key } in find_unknown_path_variables(&command, &variables) {
            self.config.doubts.push(Doubt {
                place: None,
                reason: format!("--{key} depends on the variable {name}, whose value is unknown"),
                about: About::Variable(super::env_var_name(key)),
            });
            variables.insert(name.to_owned(), format!("${{{name}}}"));
        }

        let Some(arguments) = exec.expand_arguments(&variables) else {
            let reason = format!("ExecStart= cannot be read: a quote never ends in `{command}`");
            self.config.doubts.push(Doubt::about_all_settings(reason));
            return Vec::new();
        };

        for flag in parse_flags(&arguments, |argument| &argument.text) {
            if unknown.iter().any(|unknown| flag.value.contains(unknown)) {
                self.config.doubts.push(unknown_specifier_doubt(&super::env_var_name(flag.key), &unknown));
            }
        }
        arguments
    }

    /// Returns the command line of etcd itself, also if the unit starts it through a shell or a script.
    fn follow_shell(&mut self, arguments: Vec<Argument>) -> Vec<Argument> {
        let Some(program) = arguments.first().map(|program| program.text.clone()) else {
            return arguments;
        };

        let script = (self.sources.file)(&program, ConfigKind::Script);
        let context = shell::ShellContext {
            environment: &self.list_known_variables(),
            env_files: &self.list_env_files(),
            machine: self.sources.machine,
            script: script.text.as_deref().filter(|text| text.starts_with("#!")),
        };
        let Some(started) = shell::find_indirect_start(&arguments, &context) else {
            return arguments;
        };

        for (name, value) in started.environment {
            self.environment.insert(name, (value, SettingFrom::Flag));
        }
        let line = self.config.locate_in_unit(|text| {
            Some(unit_file::find_last_directive(text, "ExecStart")?.find_line_with(text, &program))
        });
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

fn unknown_specifier_doubt(variable: &str, unknown: &[String]) -> Doubt {
    Doubt {
        place: None,
        reason: format!("{variable} holds a specifier of systemd that is not understood: {}", unknown.join(", ")),
        about: About::Variable(variable.to_owned()),
    }
}

fn strip_sources(environment: &Variables) -> BTreeMap<String, String> {
    let pairs = environment.iter();
    pairs.map(|(name, (value, _))| (name.clone(), value.clone())).collect_map()
}

/// Reads the files of a plain process, which have one argument or `NAME=value` on each line.
pub fn read_process(
    argv: Option<ConfigText>,
    env_files: Vec<ConfigText>,
    override_arguments: &str,
    version: Option<Version>,
    file: &dyn Fn(&str, ConfigKind) -> ConfigText,
) -> ConfigState {
    let mut environment = Variables::new();
    for env_file in &env_files {
        let lines = env_file.text.as_deref().unwrap_or_default().lines();
        for (name, value) in lines.filter_map(|line| line.split_once('=')) {
            let value = (value.to_owned(), SettingFrom::EnvFile(env_file.path.clone()));
            environment.insert(name.to_owned(), value);
        }
    }

    let text = argv.as_ref().and_then(|argv| argv.text.clone()).unwrap_or_default();
    let lines = text.lines().chain(override_arguments.lines()).filter(|line| !line.is_empty());
    let arguments: Vec<Argument> = lines.map(literal_argument).collect();

    let config = ConfigState {
        exists: argv.as_ref().is_some_and(|argv| argv.exists),
        files: argv.into_iter().chain(env_files).collect(),
        ..ConfigState::default()
    };
    add_settings(config, &environment, &arguments, version, file)
}

/// Adds the settings that etcd reads from its environment, command line and config file.
pub(super) fn add_settings(
    mut config: ConfigState,
    environment: &Variables,
    arguments: &[Argument],
    version: Option<Version>,
    file: &dyn Fn(&str, ConfigKind) -> ConfigText,
) -> ConfigState {
    config.variables = strip_sources(environment);
    config.arguments = arguments.iter().map(|argument| argument.text.clone()).collect();

    let mounts = config.mounts().cloned();
    let ResolvedSettings { mut settings, config_file, doubt } =
        resolve_settings(environment, arguments, version, mounts.as_ref(), file);
    config.doubts.extend(doubt);

    if let Some(container) = &mounts {
        container.resolve_data_dir(&mut settings);
        if config.container.is_some() {
            config.unmapped_data =
                settings.get("data-dir").and_then(|data| check_data_is_mounted(container, &data.value));
            config.blocked = check_restart_policy(container).or_else(|| config.unmapped_data.clone());
        }
        map_settings_to_host(container, &mut settings);
    }

    config.settings = settings;
    config.files.extend(config_file);
    config
}

/// The settings that etcd uses.
pub(super) struct ResolvedSettings {
    pub settings: BTreeMap<String, Setting>,
    pub config_file: Option<ConfigText>,
    /// Why the settings in the config file are unknown.
    pub doubt: Option<Doubt>,
}

/// Applies etcd's precedence: a config file replaces everything else, and flags override variables.
pub(super) fn resolve_settings(
    environment: &Variables,
    arguments: &[Argument],
    version: Option<Version>,
    container: Option<&Container>,
    file: &dyn Fn(&str, ConfigKind) -> ConfigText,
) -> ResolvedSettings {
    let mut settings = read_variables_and_flags(environment, arguments, version);
    let Some(mut path) = settings.get("config-file").cloned() else {
        return ResolvedSettings { settings, config_file: None, doubt: None };
    };
    if let Some(host_path) = container.and_then(|container| container.to_host_path(&path.value)) {
        path.value = host_path;
    }

    let config_file = file(&path.value, ConfigKind::EtcdFile);
    let mut doubt = None;
    match config_file.text.as_deref().map(parse_config_file) {
        None => doubt = Some(config_file_doubt(&path.value, "the config file cannot be read")),
        Some(None) => doubt = Some(config_file_doubt(&path.value, "the config file is not a simple YAML mapping")),
        Some(Some(values)) => {
            settings = BTreeMap::from([("config-file".to_owned(), path.clone())]);
            for (key, value) in values {
                settings.insert(key, Setting { value, from: SettingFrom::ConfigFile(path.value.clone()) });
            }
        }
    }
    ResolvedSettings { settings, config_file: Some(config_file), doubt }
}

fn read_variables_and_flags(
    environment: &Variables,
    arguments: &[Argument],
    version: Option<Version>,
) -> BTreeMap<String, Setting> {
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

    // In `--name=${NODE}`, the variable holds only a value, and the flag itself is on the command line.
    let holds_flags = |name: &String| {
        let value = environment.get(name).map_or("", |(value, _)| value.trim_start_matches([' ', '"', '\'']));
        value.is_empty() || value.starts_with('-')
    };
    for flag in parse_flags(arguments, |argument| &argument.text) {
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
    found
}

/// Replaces the container's paths and ports with those of the host.
pub(super) fn map_settings_to_host(container: &Container, settings: &mut BTreeMap<String, Setting>) {
    for (key, setting) in settings.iter_mut().filter(|(key, _)| *key != "config-file") {
        setting.value = container.map_value_to_host(key, &setting.value);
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

/// Skips the first word, which is the name of the binary.
pub(super) fn parse_flags<W>(line: &[W], text: impl Fn(&W) -> &str) -> Vec<Flag<'_, W>> {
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
fn format_scalar(value: &serde_yaml::Value) -> Option<String> {
    match value {
        serde_yaml::Value::String(text) => Some(text.clone()),
        serde_yaml::Value::Number(number) => Some(number.to_string()),
        serde_yaml::Value::Bool(flag) => Some(flag.to_string()),
        _ => None,
    }
}

/// The scalar top-level values of a config file; sections such as `client-transport-security` are joined with a dot.
pub(super) fn parse_config_file(text: &str) -> Option<BTreeMap<String, String>> {
    let value: serde_yaml::Value = serde_yaml::from_str(text).ok()?;
    let mut found = BTreeMap::new();
    for (key, value) in value.as_mapping()? {
        let key = key.as_str()?;
        match value {
            serde_yaml::Value::Mapping(inner) => {
                let flatten = |(name, value): (&serde_yaml::Value, _)| {
                    Some((format!("{key}.{}", name.as_str()?), format_scalar(value)?))
                };
                found.extend(inner.iter().filter_map(flatten));
            }
            _ => found.extend(format_scalar(value).map(|value| (key.to_owned(), value))),
        }
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use super::parse_flags;

    #[test]
    fn a_negative_number_is_the_value_of_a_flag() {
        let line = ["etcd", "--quota-backend-bytes", "-1", "-name=a", "--pre-vote", "--data-dir", "/data", "extra"];
        let found = parse_flags(&line, |word| word);
        let found: Vec<(&str, &str)> = found.iter().map(|flag| (flag.key, flag.value)).collect();
        assert_eq!(found, [("quota-backend-bytes", "-1"), ("name", "a"), ("pre-vote", "true"), ("data-dir", "/data")]);
    }
}
