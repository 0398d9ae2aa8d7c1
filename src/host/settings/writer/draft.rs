//! Changes each setting in the file that sets it, in the form of that file. Pure.

mod removal;

use std::collections::BTreeMap;

use super::Edit;
use super::shared::is_shared;
use crate::host::settings::container::Channel;
use crate::host::settings::overriding::set_in_config_file;
use crate::host::settings::{
    ConfigKind, ConfigState, SettingFrom, container, env_var_name, escape_for_command, unsupported_syntax_error,
};
use crate::host::systemd::{ExecStart, TextEdit, env_file, flags, unit_file};

/// A new setting is written where the first of these is set.
const SIBLINGS: [&str; 9] = [
    "initial-cluster",
    "initial-cluster-state",
    "initial-cluster-token",
    "initial-advertise-peer-urls",
    "listen-peer-urls",
    "advertise-client-urls",
    "listen-client-urls",
    "name",
    "data-dir",
];

/// The files being changed.
pub(super) struct SettingsDraft<'a> {
    config: &'a ConfigState,
    unit: &'a str,
    /// By path.
    edits: BTreeMap<String, Edit>,
}

/// A unit file or drop-in, with the changes so far.
struct UnitText {
    path: String,
    text: String,
}

impl<'a> SettingsDraft<'a> {
    pub(super) fn new(unit: &'a str, config: &'a ConfigState) -> Self {
        Self { config, unit: unit.trim_end_matches(".service"), edits: BTreeMap::new() }
    }

    /// Changes the file that the unit names as `path`.
    fn edit_file(
        &mut self,
        path: &str,
        message: &str,
        edit: impl FnOnce(&str) -> Option<String>,
    ) -> Result<(), String> {
        let (target, before) = match self.config.files.iter().find(|file| file.path == path) {
            Some(known) if known.exists && known.text.is_none() => return Err(format!("{path} is not a text file")),
            Some(known) if is_shared(self.unit, known) => {
                return Err(format!("other units than {} may read {path}", self.unit));
            }
            Some(known) => (known.target.clone(), known.text.clone().unwrap_or_default()),
            None if path == self.own_drop_in() || path == self.own_env_file() => (path.to_owned(), String::new()),
            None => return Err(format!("{path} was not read")),
        };

        let file = self.edits.entry(target.clone()).or_insert_with(|| Edit {
            path: target,
            before: before.clone(),
            after: before,
            message: String::new(),
        });

        let after = edit(&file.after).ok_or_else(|| unsupported_syntax_error(path))?;
        if after != file.after {
            file.after = after;
            if file.message.is_empty() {
                file.message.push_str(message);
            } else if file.message.rsplit(", ").next() != Some(message) {
                file.message = format!("{}, {message}", file.message);
            }
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Vec<Edit> {
        let edits = self.edits.into_values();
        edits.filter(|edit| edit.before != edit.after).collect()
    }

    /// etcd's config file. With it, etcd ignores all other settings.
    fn config_file(&self) -> Option<String> {
        self.config.value("config-file").map(str::to_owned)
    }

    /// Our drop-in, which overrides a package's unit. systemd reads it after all others except our temporary ones.
    fn own_drop_in(&self) -> String {
        format!("/etc/systemd/system/{}.service.d/zy-etcdops-settings.conf", self.unit)
    }

    /// Our environment file, for variables that a shared environment file sets. `Environment=` cannot override those.
    fn own_env_file(&self) -> String {
        format!("/etc/systemd/system/{}.service.d/zy-etcdops-settings.env", self.unit)
    }

    fn is_shared(&self, path: &str) -> bool {
        self.config.files.iter().any(|file| file.path == path && is_shared(self.unit, file))
    }

    /// The administrator's files under /etc are edited. Those of packages, generators and other units are overridden.
    fn is_editable(&self, path: &str) -> bool {
        path.starts_with("/etc/") && !self.is_shared(path)
    }

    /// The environment file in which `variable` is changed: `path`, or else a later file of this unit alone. That file
    /// first gets the variable's present value.
    fn prepare_unshared_env_file(&mut self, path: &str, variable: &str, message: &str) -> Result<String, String> {
        if !self.is_shared(path) {
            return Ok(path.to_owned());
        }

        let config = self.config;
        let later = config.files.iter().filter(|file| file.kind == ConfigKind::EnvFile).rev();
        let mut later = later.take_while(|file| file.path != path);
        let own = if let Some(file) = later.find(|file| self.is_editable(&file.path)) {
            file.path.clone()
        } else {
            let drop_in = self.own_drop_in();
            let own = self.own_env_file();
            let line = format!("EnvironmentFile=-{own}\n");
            self.edit_file(&drop_in, "EnvironmentFile=", |text| {
                Some(if text.contains(&line) { text.to_owned() } else { unit_file::add_lines(text, None, &line) })
            })?;
            own
        };

        if let Some(value) = config.text(path).and_then(|text| env_file::find_value(text, variable)) {
            self.edit_file(&own, message, |text| match env_file::find_value(text, variable) {
                Some(_) => Some(text.to_owned()),
                None => env_file::add(text, "ETCD_", variable, &value),
            })?;
        }
        Ok(own)
    }

    /// The unit and its drop-ins with their changes, the last one first.
    fn list_unit_texts(&self) -> Vec<UnitText> {
        let mut found = Vec::new();
        let own = self.own_drop_in();
        let known = self.config.files.iter();
        for file in known.filter(|file| matches!(file.kind, ConfigKind::Unit | ConfigKind::DropIn)) {
            let changed = self.edits.get(&file.target).map(|edit| &edit.after);
            let text = changed.or(file.text.as_ref()).cloned();
            found.push(UnitText { path: file.path.clone(), text: text.unwrap_or_default() });
        }
        if !found.iter().any(|file| file.path == own)
            && let Some(edit) = self.edits.get(&own)
        {
            found.push(UnitText { path: own, text: edit.after.clone() });
        }
        found.reverse();
        found
    }

    pub(super) fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        let is_valid = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '.' && self.config.uses_config_file();
        if value.contains(['\n', '\r', '\0']) || !key.chars().all(is_valid) {
            return Err(format!("`{key}` cannot be set to `{value}`"));
        }

        let container = self.config.container.as_ref();
        let inside = self.config.mounts().map(|container| container.map_value_to_container(key, value)).transpose()?;
        let value = inside.as_deref().unwrap_or(value);
        if let Some(path) = self.config_file() {
            return self.edit_file(&path, key, |text| set_in_config_file(text, key, value));
        }

        let channel =
            container.and_then(|container| Some(container.wrapper()?.choose_channel(container, self.config, key)));
        match channel.transpose()? {
            Some(Channel::EnvFile(path)) => {
                return self.edit_file(path, key, |text| container::set_variable(text, &env_var_name(key), value));
            }
            Some(Channel::Flag) => {
                self.refuse_second_source(key)?;
                let value = escape_for_command(value);
                return self.edit_command(key, |command| {
                    let edit =
                        flags::set_value(command, key, &value).or_else(|| flags::append(command, key, &value))?;
                    Some(vec![edit])
                });
            }
            Some(Channel::Unit) | None => {}
        }

        let from = self.config.settings.get(key).map(|setting| setting.from.clone());
        if let Some(container) = container.filter(|container| container.is_set_through_engine(key, from.as_ref())) {
            return match from {
                Some(SettingFrom::EnvFile(path)) => {
                    self.edit_file(&path, key, |text| container::set_variable(text, &env_var_name(key), value))
                }
                _ => self.edit_command(key, |command| {
                    Some(vec![container.set_in_command(command, key, value, from.as_ref())?])
                }),
            };
        }
        match from {
            Some(SettingFrom::EnvFile(path)) => self.set_in_env_file(&path, key, value),
            Some(SettingFrom::ArgsVariable { variable, file }) => {
                self.refuse_second_source(key)?;
                self.set_in_args(&variable, file.as_deref(), key, value)
            }
            Some(SettingFrom::Flag) => {
                self.refuse_second_source(key)?;
                self.edit_command(key, |command| {
                    Some(vec![flags::set_value(command, key, &escape_for_command(value))?])
                })
            }
            Some(SettingFrom::UnitEnvironment) => self.set_in_unit(key, value),
            Some(SettingFrom::Process | SettingFrom::ConfigFile(_)) => {
                Err(format!("the place that sets {key} was not found"))
            }
            None => self.set_new(key, value),
        }
    }

    /// Fails if a flag and a variable set the same setting: etcd 3.4 and later does not start then.
    fn refuse_second_source(&self, key: &str) -> Result<(), String> {
        let name = env_var_name(key);
        if self.config.variables.get(&name).is_some_and(|value| !value.is_empty()) {
            return Err(format!("both --{key} and {name} are set, with which etcd does not start"));
        }
        Ok(())
    }

    fn set_in_env_file(&mut self, path: &str, key: &str, value: &str) -> Result<(), String> {
        let name = env_var_name(key);
        let path = self.prepare_unshared_env_file(path, &name, key)?;
        self.edit_file(&path, key, |text| {
            if env_file::find_value(text, &name).is_some() {
                env_file::set(text, &name, value)
            } else {
                env_file::add(text, "ETCD_", &name, value)
            }
        })
    }

    /// Changes or adds a flag in a variable such as `DAEMON_ARGS`.
    fn set_in_args(&mut self, variable: &str, file: Option<&str>, key: &str, value: &str) -> Result<(), String> {
        if let Some(path) = file {
            let path = self.prepare_unshared_env_file(path, variable, key)?;
            return self.edit_file(&path, key, |text| {
                let edit = set_or_append_flag(&env_file::find_value(text, variable)?, key, value)?;
                env_file::replace(text, variable, edit.range, &edit.replacement)
            });
        }

        let UnitText { path, text } = self.find_unit_text_with(variable)?;
        let escaped_value = value.replace('%', "%%");
        if self.is_editable(&path) {
            return self.edit_file(&path, key, |text| {
                let edit = set_or_append_flag(&unit_file::find_variable(text, variable)?.value, key, &escaped_value)?;
                unit_file::replace_in_variable(text, variable, edit.range, &edit.replacement)
            });
        }

        let syntax_error = || unsupported_syntax_error(format!("{variable} in {path}"));
        let mut arguments = unit_file::find_variable(&text, variable).ok_or_else(syntax_error)?.value;
        set_or_append_flag(&arguments, key, &escaped_value).ok_or_else(syntax_error)?.apply(&mut arguments);
        self.set_in_own_drop_in(key, variable, &arguments)
    }

    /// Finds the last file of the unit that sets a variable.
    fn find_unit_text_with(&self, variable: &str) -> Result<UnitText, String> {
        let mut files = self.list_unit_texts().into_iter();
        let found = files.find(|file| unit_file::find_variable(&file.text, variable).is_some());
        found.ok_or_else(|| format!("the place where the unit sets {variable} was not found"))
    }

    /// Changes a variable of the unit in the administrator's file, or overrides it if a package's file sets it.
    fn set_in_unit(&mut self, key: &str, value: &str) -> Result<(), String> {
        let name = env_var_name(key);
        let path = self.find_unit_text_with(&name)?.path;
        let escaped_value = value.replace('%', "%%");
        if self.is_editable(&path) {
            return self.edit_file(&path, key, |text| unit_file::set_variable(text, &name, &escaped_value));
        }
        self.set_outside_unit(key, value)
    }

    /// Sets a setting in the last environment file, or in our drop-in if there is none.
    fn set_outside_unit(&mut self, key: &str, value: &str) -> Result<(), String> {
        let files = &self.config.files;
        match files.iter().rfind(|file| file.kind == ConfigKind::EnvFile) {
            Some(file) => self.set_in_env_file(&file.path, key, value),
            None => self.set_in_own_drop_in(key, &env_var_name(key), &value.replace('%', "%%")),
        }
    }

    fn set_in_own_drop_in(&mut self, message: &str, name: &str, escaped_value: &str) -> Result<(), String> {
        let own = self.own_drop_in();
        self.edit_file(&own, message, |text| {
            unit_file::set_variable(text, name, escaped_value)
                .or_else(|| Some(unit_file::add_lines(text, None, &format_environment_line(name, escaped_value))))
        })
    }

    /// Sets a setting that is not set anywhere yet, next to related ones.
    fn set_new(&mut self, key: &str, value: &str) -> Result<(), String> {
        let siblings = SIBLINGS.iter().filter_map(|sibling| {
            let setting = self.config.settings.get(*sibling)?;
            Some((env_var_name(sibling), setting.from.clone()))
        });
        let mut in_unit = None;
        for (sibling, from) in siblings {
            match from {
                SettingFrom::EnvFile(path) => return self.set_in_env_file(&path, key, value),
                SettingFrom::ArgsVariable { variable, file } => {
                    return self.set_in_args(&variable, file.as_deref(), key, value);
                }
                // Without a shell in between, a sibling's flag is on this command line.
                SettingFrom::Flag if self.config.launcher.is_none() => {
                    return self.edit_command(key, |command| {
                        Some(vec![flags::append(command, key, &escape_for_command(value))?])
                    });
                }
                SettingFrom::UnitEnvironment => in_unit = in_unit.or(Some(sibling)),
                SettingFrom::Flag | SettingFrom::Process | SettingFrom::ConfigFile(_) => {}
            }
        }

        if let Some(sibling) = in_unit {
            let path = self.find_unit_text_with(&sibling)?.path;
            if self.is_editable(&path) {
                let line = format_environment_line(&env_var_name(key), &value.replace('%', "%%"));
                return self.edit_file(&path, key, |text| {
                    let directive = unit_file::find_variable(text, &sibling)?.directive;
                    Some(unit_file::add_lines(text, Some(&directive), &line))
                });
            }
        }
        self.set_outside_unit(key, value)
    }

    /// Applies edits to the command line, which must be ordered from the last to the first. The command line of a package's
    /// unit is replaced as a whole in our drop-in.
    fn edit_command(&mut self, message: &str, edit: impl Fn(&str) -> Option<Vec<TextEdit>>) -> Result<(), String> {
        let mut texts = self.list_unit_texts().into_iter();
        let found =
            texts.find_map(|UnitText { path, text }| Some((path, unit_file::find_last_directive(&text, "ExecStart")?)));
        let (path, entry) = found.ok_or("the unit has no ExecStart=")?;

        let ExecStart { prefixes, command } = ExecStart::parse(&entry.value);
        let syntax_error = || unsupported_syntax_error(format!("ExecStart= in {path}"));
        let edits = edit(command).ok_or_else(syntax_error)?;
        let edits: Vec<TextEdit> = edits.into_iter().map(|edit| edit.shift(prefixes.len())).collect();

        // Units that quadlet generates are overridden like a package's.
        if path.starts_with("/run/") && !path.starts_with("/run/systemd/generator") {
            return Err(format!("ExecStart= is overruled for a while by {path}"));
        }
        if self.is_editable(&path) {
            return self.edit_file(&path, message, |text| {
                let mut text = text.to_owned();
                for edit in &edits {
                    let entry = unit_file::find_last_directive(&text, "ExecStart")?;
                    text = unit_file::replace(&text, &entry, edit.range.clone(), &edit.replacement)?;
                }
                Some(text)
            });
        }

        let mut whole = entry.value.clone();
        for edit in &edits {
            edit.apply(&mut whole);
        }
        let own = self.own_drop_in();
        self.edit_file(&own, message, |text| {
            Some(unit_file::add_lines(text, None, &format!("ExecStart=\nExecStart={whole}\n")))
        })
    }
}

/// Fails if the flag is present but cannot be edited.
fn set_or_append_flag(arguments: &str, key: &str, value: &str) -> Option<TextEdit> {
    if flags::find_ranges(arguments, key)?.is_empty() {
        flags::append(arguments, key, value)
    } else {
        flags::set_value(arguments, key, value)
    }
}

fn format_environment_line(name: &str, escaped_value: &str) -> String {
    format!("Environment={}\n", unit_file::quote_assignment(name, escaped_value))
}
