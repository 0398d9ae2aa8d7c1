//! Changes the settings of a container that a script starts. etcdops never edits the script itself.

use std::collections::BTreeMap;

use super::Container;
use crate::base::quote::quote;
use crate::host::settings::{ConfigState, FileLocation, SettingFrom, env_var_name};
use crate::host::systemd::{ExecStart, split_words};

/// A script around `docker run` or `podman run`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wrapper {
    /// `None`: the script is on the unit's command line.
    pub path: Option<String>,
    pub text: String,
    /// The offset of the image in the text. `None`: a changed copy of the script would not work.
    pub image_start: Option<usize>,
    /// The offset after the last word of the `run` command.
    pub command_end: usize,
    /// A flag at the end of the unit's command line becomes etcd's last flag.
    pub takes_flags: bool,
    /// etcd gets all variables of the unit.
    pub passes_environment: bool,
    pub has_restart_policy: bool,
    /// The settings whose values the script decides, by the names of their variables.
    pub fixed_variables: BTreeMap<String, Option<FileLocation>>,
}

/// Where a setting must be written to reach etcd.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::host::settings) enum Channel<'a> {
    /// An environment file of the engine.
    EnvFile(&'a str),
    /// A flag on the unit's command line, which the script passes on.
    Flag,
    /// The unit's place for it, as without a container.
    Unit,
}

impl Wrapper {
    fn name(&self) -> &str {
        self.path.as_deref().unwrap_or("the shell command in ExecStart=")
    }

    /// Fails if the script itself sets the setting.
    pub(in crate::host::settings) fn refuse_fixed(&self, key: &str) -> Result<(), String> {
        match self.fixed_variables.get(&env_var_name(key)) {
            Some(Some(place)) => Err(format!("{place} sets {key}, and etcdops does not edit scripts")),
            Some(None) => Err(format!("{} sets {key}, and etcdops does not edit scripts", self.name())),
            None => Ok(()),
        }
    }

    pub(in crate::host::settings) fn choose_channel<'a>(
        &self,
        container: &'a Container,
        config: &'a ConfigState,
        key: &str,
    ) -> Result<Channel<'a>, String> {
        let from = |key: &str| config.settings.get(key).map(|setting| &setting.from);
        // Of two flags, etcd uses the last.
        if from(key) == Some(&SettingFrom::Flag) && self.takes_flags {
            return Ok(Channel::Flag);
        }
        self.refuse_fixed(key)?;

        let in_env_file = |key: &str| match from(key) {
            Some(SettingFrom::EnvFile(path)) if container.env_files.contains(path) => Some(Channel::EnvFile(path)),
            _ => None,
        };
        if from(key).is_some() {
            return Ok(in_env_file(key).unwrap_or(Channel::Unit));
        }

        if let Some(channel) = in_env_file("initial-cluster").or_else(|| in_env_file("name")) {
            return Ok(channel);
        }
        if self.takes_flags {
            return Ok(Channel::Flag);
        }
        if let Some(path) = container.env_files.last() {
            return Ok(Channel::EnvFile(path));
        }
        if self.passes_environment || container.passed.contains(&env_var_name(key)) {
            return Ok(Channel::Unit);
        }
        Err(format!("{} passes neither \"$@\" nor an environment file to etcd", self.name()))
    }

    /// The script with these settings and engine options. An option overrides environment files, and a later flag an earlier one.
    pub(in crate::host::settings) fn render_with_settings(
        &self,
        config: &ConfigState,
        settings: &BTreeMap<String, String>,
        mut options: Vec<String>,
    ) -> Option<String> {
        let mut flags = String::new();
        for (key, value) in settings {
            // etcd does not start if a setting has both a flag and a variable.
            match config.settings.get(key).map(|setting| &setting.from) {
                Some(SettingFrom::Flag | SettingFrom::ArgsVariable { .. }) => {
                    flags = format!("{flags} {}", quote(&format!("--{key}={value}")));
                }
                _ => options.push(format!("--env={}={value}", env_var_name(key))),
            }
        }

        // After a power failure, the engine must not start the container with temporary settings.
        if self.has_restart_policy {
            options.push("--restart=no".to_owned());
        }
        let options: String = options.iter().map(|option| quote(option) + " ").collect();

        let image = self.image_start?;
        let head = self.text.get(..image)?;
        let middle = self.text.get(image..self.command_end)?;
        let tail = self.text.get(self.command_end..)?;
        Some(format!("{head}{options}{middle}{flags}{tail}"))
    }

    /// The unit's `ExecStart=` for a copy of the script. It names the interpreter, because /run may be mounted with `noexec`.
    pub(in crate::host::settings) fn exec_start_for_copy(&self, exec: &str, copy: &str) -> Option<String> {
        let ExecStart { prefixes, command } = ExecStart::parse(exec);
        if prefixes.contains('@') {
            return None;
        }

        let interpreter = self.text.lines().next()?.strip_prefix("#!")?.trim();
        let Some(path) = &self.path else { return Some(format!("{prefixes}{interpreter} {copy}")) };
        let script_word = split_words(command)?.into_iter().find(|word| word.text == *path)?;
        let before = if script_word.start == 0 { interpreter } else { command[..script_word.start].trim_end() };
        Some(format!("{prefixes}{before} {copy}{}", &command[script_word.end..]))
    }
}

#[cfg(test)]
mod tests;
